// A map with markers. Its tiles come from the server's settings; without them it has a graticule.
import 'leaflet/dist/leaflet.css';
import './gateways.css';
import {
  control,
  type LeafletEventHandlerFnMap,
  type Map as LeafletMap,
  map as leafletMap,
  tileLayer,
} from 'leaflet';
import { Minus, Plus, Scan } from 'lucide-preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { go } from '../app/router.ts';
import { isDark } from '../app/theme.ts';
import { Button } from '../ui/index.ts';
import { draw, type Marker, markerAt, type Scene } from './drawing.ts';
import type { Position } from './location.ts';

/** A single marker is shown with a few kilometres around it, about the range of a gateway. */
const FIT_ZOOM_MAX = 13;

interface Props {
  /** What the map shows, for screen readers. */
  label: string;
  markers: readonly Marker[];
  /** The view takes in these positions, and again whenever they change. */
  focus: readonly Position[];
  /** With it, a click chooses a position instead of opening a marker. */
  onPick?: (position: Position) => void;
}

function create(element: HTMLElement): LeafletMap {
  const map = leafletMap(element, {
    center: [25, 10],
    zoom: 1,
    minZoom: 1,
    maxZoom: 18,
    zoomSnap: 0.5,
    // Leaflet would write the attribution as HTML.
    attributionControl: false,
    zoomControl: false,
    // The canvas is drawn for each view, and cannot follow a transition of CSS.
    zoomAnimation: false,
    scrollWheelZoom: false,
    worldCopyJump: true,
  });
  control.scale({ imperial: false }).addTo(map);
  // The wheel scrolls the page until the user has turned to the map.
  map.on('focus', () => map.scrollWheelZoom.enable());
  map.on('blur', () => map.scrollWheelZoom.disable());
  return map;
}

function fit(map: LeafletMap | undefined, positions: readonly Position[]): void {
  if (positions.length === 0) return;
  const corners = positions.map((one): [number, number] => [one.latitude, one.longitude]);
  map?.fitBounds(corners, { padding: [48, 40], maxZoom: FIT_ZOOM_MAX, animate: false });
}

function useLeaflet() {
  const element = useRef<HTMLElement>(null);
  const [map, setMap] = useState<LeafletMap>();
  useEffect(() => {
    if (!element.current) return;
    const made = create(element.current);
    const observer = new ResizeObserver(() => made.invalidateSize());
    observer.observe(element.current);
    setMap(made);
    return () => {
      observer.disconnect();
      made.remove();
    };
  }, []);
  return { element, map };
}

/** Adds the tiles. Returns what to say about them, and whether one has arrived. */
function useTiles(map: LeafletMap | undefined): { credit: string; areShown: boolean } {
  const { data } = useQuery((signal) => api.GET('/api/v1/web', { signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
  });
  const [state, setState] = useState<'loaded' | 'failed'>();
  const template = data?.mapTiles;
  useEffect(() => {
    if (!map || !template) return;
    const layer = tileLayer(template)
      .on('tileload', () => setState('loaded'))
      .on('tileerror', () => setState((last) => last ?? 'failed'))
      .addTo(map);
    return () => void layer.remove();
  }, [map, template]);
  const credits = { loaded: data?.mapAttribution ?? '', failed: 'The tiles cannot be loaded' };
  return { credit: state ? credits[state] : '', areShown: state === 'loaded' };
}

/** Keeps the canvas drawn, and answers the pointer. */
function useCanvas(map: LeafletMap | undefined, scene: Scene, onPick: Props['onPick']) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const [pointedAt, setPointedAt] = useState<Marker>();
  const theme = isDark.value;
  const { markers, hasGraticule } = scene;
  useEffect(() => {
    void theme;
    if (!map) return;
    const shown = { markers, hasGraticule, pointedAt };
    const redraw = () => canvas.current && draw(canvas.current, map, shown);
    const handlers: LeafletEventHandlerFnMap = {
      move: redraw,
      resize: redraw,
      mousemove: (event) => setPointedAt(markerAt(map, markers, event.containerPoint)),
      mouseout: () => setPointedAt(undefined),
      click: ({ latlng, containerPoint }) => {
        const href = markerAt(map, markers, containerPoint)?.href;
        if (onPick) onPick({ latitude: latlng.lat, longitude: latlng.wrap().lng });
        else if (href) go(href);
      },
    };
    map.on(handlers);
    redraw();
    return () => void map.off(handlers);
  }, [map, markers, hasGraticule, pointedAt, theme, onPick]);
  return { canvas, isOnLink: pointedAt?.href !== undefined };
}

export function MapView({ label, markers, focus, onPick }: Props) {
  const { element, map } = useLeaflet();
  const { credit, areShown } = useTiles(map);
  const { canvas, isOnLink } = useCanvas(map, { markers, hasGraticule: !areShown }, onPick);
  // Sorted, so that another order of the same positions leaves the view as the user has set it.
  const focusKey = useMemo(() => {
    const positions = focus.map((one) => `${one.latitude},${one.longitude}`);
    return positions.sort().join(' ');
  }, [focus]);
  const latestFocus = useRef(focus);
  latestFocus.current = focus;
  useEffect(() => {
    if (focusKey) fit(map, latestFocus.current);
  }, [map, focusKey]);
  return (
    <div class="map" data-pointer={onPick ? 'pick' : isOnLink && 'link'}>
      <section ref={element} aria-label={label} />
      <canvas ref={canvas} />
      <div class="map-buttons">
        <Button isSmall icon={Plus} label="Zoom in" onClick={() => map?.zoomIn()} />
        <Button isSmall icon={Minus} label="Zoom out" onClick={() => map?.zoomOut()} />
        {markers.length > 0 && (
          <Button isSmall icon={Scan} label="Show all markers" onClick={() => fit(map, markers)} />
        )}
      </div>
      {credit && <span class="map-credit">{credit}</span>}
    </div>
  );
}
