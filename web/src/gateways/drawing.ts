// Draws what lies over a map's tiles on one canvas: the graticule, the markers and their labels.
import type { Map as LeafletMap, Point } from 'leaflet';
import type { Tone } from '../ui/index.ts';
import type { Position } from './location.ts';

/** The least distance between two lines of the graticule. */
const LINE_GAP_PX = 90;
const STEPS_DEGREES = [1e-4, 1e-3, 1e-2, 0.1, 1]
  .flatMap((power) => [power, 2 * power, 5 * power])
  .concat(10, 15, 30, 45, 90);
/** With more markers in view, they are small and only the one under the pointer has a label. */
const LABELLED_MAX = 120;
const LABEL_LETTERS_MAX = 28;
const HIT_PX = 14;

export interface Marker extends Position {
  label: string;
  tone: Tone;
  href?: string;
}

interface Pen {
  context: CanvasRenderingContext2D;
  colour: (token: string) => string;
  font: string;
}

type Placed = readonly [marker: Marker, at: Point];
type Box = readonly [left: number, top: number, right: number, bottom: number];

function multiples(from: number, to: number, step: number): number[] {
  const first = Math.ceil(from / step);
  const length = Math.max(Math.floor(to / step) - first + 1, 0);
  return Array.from({ length }, (_, index) => (first + index) * step);
}

function degreesText(degrees: number, positive: string, negative: string): string {
  const size = Number(Math.abs(degrees).toFixed(4));
  if (size === 0 || size === 180) return `${size}°`;
  return `${size}° ${degrees > 0 ? positive : negative}`;
}

function drawGraticule({ context, colour, font }: Pen, map: LeafletMap): void {
  const [bounds, size] = [map.getBounds(), map.getSize()];
  const stepOver = (degrees: number, pixels: number) =>
    STEPS_DEGREES.find((step) => (step / degrees) * pixels >= LINE_GAP_PX) ?? 90;
  const [west, east] = [bounds.getWest(), bounds.getEast()];
  // Web Mercator ends at 85 degrees.
  const [south, north] = [Math.max(bounds.getSouth(), -85), Math.min(bounds.getNorth(), 85)];
  const labels: [text: string, x: number, y: number][] = [];
  context.fillStyle = colour('line');
  for (const longitude of multiples(west, east, stepOver(east - west, size.x))) {
    const { x } = map.latLngToContainerPoint([south, longitude]);
    const text = degreesText(map.wrapLatLng([0, longitude]).lng, 'E', 'W');
    context.fillRect(x, 0, 1, size.y);
    // The corners belong to the other axis, the buttons and the scale.
    if (x > 60 && x < size.x - 105) labels.push([text, x + 5, 12]);
  }
  for (const latitude of multiples(south, north, stepOver(north - south, size.y * 1.4))) {
    const { y } = map.latLngToContainerPoint([latitude, west]);
    context.fillRect(0, y, size.x, 1);
    if (y > 20 && y < size.y - 34) labels.push([degreesText(latitude, 'N', 'S'), 8, y - 8]);
  }
  context.font = `11px ${font}`;
  context.fillStyle = colour('muted');
  for (const [text, x, y] of labels) {
    context.clearRect(x - 3, y - 7, context.measureText(text).width + 6, 14);
    context.fillText(text, x, y);
  }
}

/** Each state also has its shape, for those who cannot tell red from green. */
function drawMarker({ context, colour }: Pen, [{ tone }, { x, y }]: Placed, radius: number): void {
  const isHollow = tone === 'neutral';
  context.beginPath();
  if (tone === 'bad') context.rect(x - radius, y - radius, 2 * radius, 2 * radius);
  else context.arc(x, y, isHollow ? radius - 1.5 : radius, 0, 2 * Math.PI);
  context.fillStyle = colour(isHollow ? 'surface' : tone);
  context.strokeStyle = colour(isHollow ? 'muted' : 'surface');
  context.lineWidth = radius / 3.5;
  context.fill();
  context.stroke();
}

/** Writes the label beside its marker, unless both sides are `taken` or outside the map. */
function drawLabel(pen: Pen, [marker, { x, y }]: Placed, taken: Box[], mapWidth: number): void {
  const { context, colour, font } = pen;
  const letters = [...marker.label];
  const text =
    letters.length > LABEL_LETTERS_MAX
      ? `${letters.slice(0, LABEL_LETTERS_MAX - 1).join('')}…`
      : marker.label;
  context.font = `600 12px ${font}`;
  const width = context.measureText(text).width + 10;
  const isFree = ([left, top, right, bottom]: Box) =>
    left >= 0 &&
    right <= mapWidth &&
    taken.every((box) => right <= box[0] || left >= box[2] || bottom <= box[1] || top >= box[3]);
  const sides = [x + 10, x - 10 - width].map((left): Box => [left, y - 10, left + width, y + 10]);
  const box = sides.find(isFree);
  if (!box || !text) return;
  taken.push(box);
  context.beginPath();
  context.roundRect(box[0], box[1], width, 20, 5);
  context.fillStyle = `${colour('surface')}e6`;
  context.fill();
  context.fillStyle = colour('text');
  context.fillText(text, box[0] + 5, y + 0.5);
}

function inView(map: LeafletMap, markers: readonly Marker[]): Placed[] {
  const bounds = map.getBounds().pad(0.05);
  return markers
    .filter((one) => bounds.contains([one.latitude, one.longitude]))
    .map((one) => [one, map.latLngToContainerPoint([one.latitude, one.longitude])]);
}

/** The nearest marker that a click at `point` may mean. */
export function markerAt(map: LeafletMap, markers: readonly Marker[], point: Point) {
  const near = inView(map, markers).filter(([, at]) => at.distanceTo(point) <= HIT_PX);
  return near.sort((a, b) => a[1].distanceTo(point) - b[1].distanceTo(point))[0]?.[0];
}

export interface Scene {
  markers: readonly Marker[];
  pointedAt?: Marker | undefined;
  hasGraticule: boolean;
}

export function draw(canvas: HTMLCanvasElement, map: LeafletMap, scene: Scene): void {
  const context = canvas.getContext('2d');
  const size = map.getSize();
  if (!context || size.x === 0) return;
  canvas.width = size.x * devicePixelRatio;
  canvas.height = size.y * devicePixelRatio;
  context.scale(devicePixelRatio, devicePixelRatio);
  context.textBaseline = 'middle';
  const style = getComputedStyle(canvas);
  // Reading a style for each marker would take longer than drawing it.
  const known: Record<string, string> = {};
  const colour = (token: string) => {
    known[token] ??= style.getPropertyValue(`--${token}`).trim();
    return known[token];
  };
  const pen = { context, colour, font: style.fontFamily };
  if (scene.hasGraticule) drawGraticule(pen, map);

  // What needs attention lies on top, and is the first to get a label.
  const rank = ([{ tone }]: Placed) => ['neutral', 'good', 'warning', 'bad', 'info'].indexOf(tone);
  const placed = inView(map, scene.markers).sort((a, b) => rank(a) - rank(b));
  const isCrowded = placed.length > LABELLED_MAX;
  for (const one of placed) drawMarker(pen, one, isCrowded && one[0].tone !== 'info' ? 4 : 7);
  if (!isCrowded) {
    const taken = placed.map(([, { x, y }]): Box => [x - 7, y - 7, x + 7, y + 7]);
    for (const one of placed.reverse()) drawLabel(pen, one, taken, size.x);
  }
  for (const one of inView(map, scene.pointedAt ? [scene.pointedAt] : [])) {
    drawMarker(pen, one, 9);
    drawLabel(pen, one, [], size.x);
  }
}
