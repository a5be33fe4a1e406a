// Cuts a PHYPayload into its fields. Source: LoRaWAN 1.0.4 §4 (data frames) and §6.2 (join),
// and LoRaWAN 1.1 §6.2.4 (rejoin).
import type { Schema } from '../api/client.ts';

export interface Field {
  name: string;
  hex: string;
  meaning: string;
}

const MIC_BYTES = 4;

/** Numbers and identifiers go over the air with their last byte first. */
const reversed = (hex: string) => (hex.match(/../g) ?? []).reverse().join('');
const numberOf = (hex: string) => Number.parseInt(reversed(hex), 16);

/** A field's name, its length in bytes, and what its bytes mean. */
type Layout = [name: string, bytes: number, meaning: (hex: string) => string][];

interface Known {
  /** All 32 bits of the frame counter. */
  fCnt?: number | null;
  /** The payload as the application gets it. */
  plaintext?: string | undefined;
}

function dataLayout(hex: string, fields: Schema<'FrameFields'>, known: Known): Layout {
  const optionBytes = Number.parseInt(hex.slice(10, 12), 16) & 0x0f;
  const rest = hex.length / 2 - 8 - optionBytes - MIC_BYTES;
  const commands = fields.macCommands.join('\n');
  const isPortZero = hex.slice(16 + 2 * optionBytes).startsWith('00');
  const payload = () => {
    if (isPortZero) return commands || 'Encrypted MAC commands';
    return known.plaintext ? `The application gets ${known.plaintext}` : 'Encrypted';
  };
  return [
    ['DevAddr', 4, reversed],
    ['FCtrl', 1, () => fields.flags.join(', ') || 'No flag is set'],
    ['FCnt', 2, (bytes) => String(known.fCnt ?? numberOf(bytes))],
    ['FOpts', optionBytes, () => commands],
    ['FPort', Math.min(rest, 1), (bytes) => String(numberOf(bytes))],
    ['FRMPayload', Math.max(rest - 1, 0), payload],
    ['MIC', MIC_BYTES, () => 'Made with the NwkSKey, or in 1.1 with both integrity keys'],
  ];
}

function layoutOf(hex: string, fields: Schema<'FrameFields'>, known: Known): Layout {
  if (fields.mType.includes('Data')) return dataLayout(hex, fields, known);
  if (fields.mType === 'JoinRequest') {
    return [
      ['JoinEUI', 8, reversed],
      ['DevEUI', 8, reversed],
      ['DevNonce', 2, (bytes) => String(numberOf(bytes))],
      ['MIC', MIC_BYTES, () => 'Made with the AppKey, or in 1.1 with the NwkKey'],
    ];
  }
  if (typeof fields.rejoinType === 'number') {
    const isType1 = fields.rejoinType === 1;
    return [
      ['RejoinType', 1, () => String(fields.rejoinType)],
      isType1 ? ['JoinEUI', 8, reversed] : ['NetID', 3, reversed],
      ['DevEUI', 8, reversed],
      ['RJcount', 2, (bytes) => String(numberOf(bytes))],
      ['MIC', MIC_BYTES, () => `Made with the ${isType1 ? 'JSIntKey' : 'SNwkSIntKey'}`],
    ];
  }
  const meaning = fields.mType === 'JoinAccept' ? 'Encrypted for the device' : 'Not decoded';
  return [['Payload', hex.length / 2 - 1, () => meaning]];
}

/** `fields` is what the server has decoded, which also proves that the lengths fit. */
export function fieldsOf(hex: string, fields: Schema<'FrameFields'>, known: Known = {}): Field[] {
  const layout: Layout = [['MHDR', 1, () => fields.mType], ...layoutOf(hex, fields, known)];
  let at = 0;
  return layout
    .filter(([, bytes]) => bytes > 0)
    .map(([name, bytes, meaning]) => {
      const part = hex.slice(at, at + 2 * bytes);
      at += 2 * bytes;
      return { name, hex: part, meaning: meaning(part) };
    });
}
