// Reads a typed payload: an object for the codec, or bytes as hexadecimal, text or base64.
import { base64OfHex, parsePayload } from '../text/hex.ts';

export type Format = 'hex' | 'text' | 'base64' | 'object';

/** Returns the bytes in base64, or throws why the text is none. */
export function bytesOf(format: Exclude<Format, 'object'>, text: string): string {
  if (format === 'text') {
    return btoa(
      Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(''),
    );
  }
  if (format === 'hex') {
    const hex = parsePayload(text);
    if (hex !== undefined) return base64OfHex(hex);
    throw new Error('The payload must be whole bytes in hexadecimal, like 01 ff');
  }
  try {
    return btoa(atob(text.replaceAll('-', '+').replaceAll('_', '/')));
  } catch {
    throw new Error('The payload must be base64, like Af8=');
  }
}

/** Refuses an empty object, too: the server would take it for an empty payload. */
export function objectOf(text: string): Record<string, unknown> {
  const refusal = new Error('The payload must be a JSON object with a field, like {"open": true}');
  if (!/^\s*\{\s*"/.test(text)) throw refusal;
  try {
    return JSON.parse(text);
  } catch {
    throw refusal;
  }
}

/** The fields of a queue item, or why the text gives none. */
export function payloadOf(
  format: Format,
  text: string,
): { data: string; object?: Record<string, unknown> } | Error {
  try {
    return format === 'object'
      ? { data: '', object: objectOf(text) }
      : { data: bytesOf(format, text) };
  } catch (error) {
    return error as Error;
  }
}
