// Gateways on a map, with a legend that counts them.
import { useMemo } from 'preact/hooks';
import { link } from '../app/router.ts';
import { number } from '../text/format.ts';
import type { Marker } from './drawing.ts';
import { isPlaced } from './location.ts';
import { MapView } from './MapView.tsx';
import { type ListedGateway, STATES } from './state.tsx';

export function markersOf(gateways: readonly ListedGateway[]): Marker[] {
  return gateways
    .filter((one) => isPlaced(one.location))
    .map(({ gatewayId, name, location, state }) => ({
      ...location,
      label: name,
      tone: STATES[state].tone,
      href: link(['gateways', gatewayId]),
    }));
}

export function GatewayMap({ gateways }: { gateways: readonly ListedGateway[] }) {
  // The map is drawn anew when its markers are another array.
  const markers = useMemo(() => markersOf(gateways), [gateways]);
  const unplaced = gateways.length - markers.length;
  return (
    <div class="gateway-map">
      <MapView label="Map of the gateways" markers={markers} focus={markers} />
      <div class="map-legend">
        {Object.values(STATES).map(({ label, tone }) => {
          const { length } = markers.filter((one) => one.tone === tone);
          return (
            length > 0 && (
              <span key={tone} class={`map-key tone-${tone}`}>
                {number(length)} {label.toLowerCase()}
              </span>
            )
          );
        })}
        {unplaced > 0 && <span>{number(unplaced)} without a location</span>}
      </div>
    </div>
  );
}
