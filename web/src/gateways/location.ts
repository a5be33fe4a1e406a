// Positions as people write them, and as the API stores them.

export interface Position {
  latitude: number;
  longitude: number;
}

/** The API has no empty location: a gateway without one lies at 0, 0. */
export function isPlaced({ latitude, longitude }: Position): boolean {
  return latitude !== 0 || longitude !== 0;
}

/** Six decimals are a tenth of a metre. */
export function positionText({ latitude, longitude }: Position): string {
  return [latitude, longitude].map((degrees) => Number(degrees.toFixed(6))).join(', ');
}

const NUMBER = String.raw`\d+(?:\.\d+)?`;
const MINUTES = `(?:(${NUMBER})\\s*['′]\\s*(?:(${NUMBER})\\s*["″])?)?`;
const angle = (sides: string) =>
  `([${sides}+-])?\\s*(${NUMBER})\\s*(?:°\\s*${MINUTES})?\\s*([${sides}])?`;
const PAIR = new RegExp(`^${angle('NS')}[\\s,;]+${angle('EW')}$`);

function degreesOf([before, degrees, minutes, seconds, after]: (string | undefined)[]): number {
  const parts = [Number(minutes ?? 0), Number(seconds ?? 0)] as const;
  if ((before && after) || parts.some((part) => part >= 60)) return Number.NaN;
  const size = Number(degrees) + parts[0] / 60 + parts[1] / 3_600;
  return /[SW-]/.test(before ?? after ?? '') ? -size : size;
}

/** Takes `52.52, 13.405`, `52,52 13,405` and `52°31'12"N 13°24'18"E`. Latitude stands first. */
export function parsePosition(text: string): Position | undefined {
  const plain = text.trim().toUpperCase().replaceAll('−', '-');
  const hasDecimalCommas = !plain.includes('.') && plain.match(/\d,\d/g)?.length === 2;
  const parts = PAIR.exec(hasDecimalCommas ? plain.replace(/(\d),(\d)/g, '$1.$2') : plain);
  if (!parts) return undefined;
  const [latitude, longitude] = [degreesOf(parts.slice(1, 6)), degreesOf(parts.slice(6))];
  return Math.abs(latitude) <= 90 && Math.abs(longitude) <= 180
    ? { latitude, longitude }
    : undefined;
}
