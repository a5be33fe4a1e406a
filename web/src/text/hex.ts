// EUIs, keys and payloads in the spellings of labels, data sheets and source code.

/**
 * Returns lower-case digits, or `undefined` if the text is not whole bytes in hexadecimal. Takes
 * dashes, colons, dots, spaces, `0x`, `eui-` and C arrays.
 */
export function parseHex(text: string, bytes?: number): string | undefined {
  const plain = text.normalize('NFKC').trim().toLowerCase().replace(/^eui-/, '');
  const parts = plain.split(/[\s\p{Pd}\p{Cf}:.,;{}[\]"']+/u).filter(Boolean);
  // C drops a leading zero: 0x5 is the byte 05.
  const digits = parts.map((part) => part.replace(/^0x(.)$/, '0$1').replace(/^0x/, '')).join('');
  const fits = bytes === undefined || digits.length === bytes * 2;
  return fits && /^([0-9a-f]{2})*$/.test(digits) ? digits : undefined;
}

/** Like `parseHex`, but without a length to go by, `1 2 3 4` could be two bytes or four. */
export function parsePayload(text: string): string | undefined {
  const groups = text.normalize('NFKC').match(/\w+/g) ?? [];
  const isOdd = (group: string) => group.length % 2 === 1 && !/^0x.$/i.test(group);
  return groups.some(isOdd) ? undefined : parseHex(text);
}

export function hexOfBase64(base64: string): string {
  return [...atob(base64)].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('');
}

/** The payload in quotes, after a space, if it is four or more printable ASCII characters. */
export function asText(base64: string): string {
  const text = atob(base64);
  return /^[ -~]{4,}$/.test(text) ? ` “${text}”` : '';
}

export function base64OfHex(hex: string): string {
  return btoa(hex.replace(/../g, (byte) => String.fromCharCode(Number.parseInt(byte, 16))));
}

export function randomHex(bytes: number): string {
  const drawn = crypto.getRandomValues(new Uint8Array(bytes));
  return [...drawn].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** A locally administered unicast EUI-64, which cannot be one that the IEEE has given a vendor. */
export function randomEui(): string {
  return randomHex(8).replace(/^(.)./, (_, first) => `${first}2`);
}
