// Finds EUIs and keys in the text of a label, a QR code, a console or a source file.
//
// QR codes follow LoRa Alliance TR005: `LW:D0:JoinEUI:DevEUI:ProfileID`, then optional parts with a
// letter in front. Source: pkg/qrcodegenerator/qrcode/enddevices/lora_alliance_tr005.go in the
// TheThingsNetwork/lorawan-stack repository.
import { parseHex } from '../../text/hex.ts';

/** The length of each value in bytes. */
export const BYTES = {
  devEui: 8,
  joinEui: 8,
  appKey: 16,
  nwkKey: 16,
  devAddr: 4,
  nwkSKey: 16,
  fNwkSIntKey: 16,
  sNwkSIntKey: 16,
  nwkSEncKey: 16,
  appSKey: 16,
} as const;

export type HexField = keyof typeof BYTES;

export const TITLES: Record<HexField | 'name', string> = {
  devEui: 'DevEUI',
  joinEui: 'JoinEUI',
  appKey: 'AppKey',
  nwkKey: 'NwkKey',
  devAddr: 'DevAddr',
  nwkSKey: 'NwkSKey',
  fNwkSIntKey: 'FNwkSIntKey',
  sNwkSIntKey: 'SNwkSIntKey',
  nwkSEncKey: 'NwkSEncKey',
  appSKey: 'AppSKey',
  name: 'serial number',
};

export interface Label {
  /** A named value of the wrong length is passed on, so that its field can say what is wrong. */
  values: Partial<Record<HexField | 'name', string>>;
  /** What the user should compare with the label. */
  doubts: string[];
  /** Whether an EUI was an array in source code, which often holds it backwards. */
  hasArray: boolean;
}

/** Longer texts are no label, and would make typing slow. */
const LENGTH_MAX = 20_000;

/** A blank stands for any separator, or none. `other` ends a value, and its own is not used. */
const NAMES: readonly (readonly [HexField | 'name' | 'other', string])[] = [
  ['other', '(?:gen|mc) (?:app|nwk) s? key|gateway (?:eui|id)|imei'],
  ['joinEui', '(?:join|app(?:lication)?) eui'],
  ['devEui', '(?:d(?:ev(?:ice)?)? )?eui'],
  ['appSKey', 'app(?:lication)? s(?:ession)? key'],
  ['fNwkSIntKey', 'f nwk s int key'],
  ['sNwkSIntKey', 's nwk s int key'],
  ['nwkSEncKey', 'nwk s enc key'],
  ['nwkSKey', '(?:nwk|net(?:work)?) s(?:ession)? key'],
  ['nwkKey', '(?:nwk|network) key'],
  ['appKey', '(?:app(?:lication)? )?key'],
  ['devAddr', 'd(?:ev(?:ice)?)? addr(?:ess)?'],
  ['name', 's/?n|serial(?: (?:number|no))?'],
];
const GROUPS = NAMES.map(([, name]) => `(${name.replaceAll(' ', '[ _.-]?')})`);
const ANY_NAME = new RegExp(`(?<![a-z])(?:${GROUPS.join('|')})(?![a-z])`, 'gi');

/** The same bytes, the last one first. */
export function reversed(hex: string): string {
  return (hex.match(/../g) ?? []).reverse().join('');
}

/** CRC-16/MODBUS, as four digits. */
function checksum(text: string): string {
  let crc = 0xffff;
  for (const byte of new TextEncoder().encode(text)) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit += 1) crc = crc & 1 ? (crc >>> 1) ^ 0xa001 : crc >>> 1;
  }
  return crc.toString(16).padStart(4, '0');
}

function readQrCode(code: string, label: Label): void {
  const parts = code.split(':');
  const [, schema = '', joinEui = '', devEui = '', , ...options] = parts;
  if (schema.toUpperCase() !== 'D0') {
    label.doubts.push('This QR code is not of the schema D0, so its EUIs cannot be told apart.');
    return;
  }
  label.values.joinEui = joinEui.toLowerCase();
  label.values.devEui = devEui.toLowerCase();
  const serial = options.find((part) => /^S./.test(part));
  if (serial) label.values.name = serial.slice(1);
  const given = options.findIndex((part) => /^C[0-9a-f]{4}$/i.test(part));
  const covered = parts.filter((_, at) => at !== given + 5).join(':');
  if (given >= 0 && options[given]?.slice(1).toLowerCase() !== checksum(covered)) {
    label.doubts.push('The checksum of the QR code is wrong. Compare the EUIs with the label.');
  }
}

/** Returns the digits at the beginning of the text behind a name. */
function valueIn(text: string, bytes: number): string | undefined {
  const array = /^[^\n]*?\s*\{([^}]*)\}/.exec(text)?.[1];
  const bare = text.replace(/\([^)]*\)|\[\d*\]|\b[ml]sb\b/gi, ' ').replace(/^[^\p{L}\p{N}]+/u, '');
  const words = (array ?? bare.split(/[\n;|]/)[0] ?? '').match(/[\p{L}\p{N}]+/gu) ?? [];
  let digits = '';
  for (const [at, word] of words.entries()) {
    const isWhole = digits.length === bytes * 2 && word.length !== words[at - 1]?.length;
    const next = word.replace(/^0x(.)$/i, '0$1').replace(/^0x/i, '');
    if (isWhole || !/^[0-9a-f]+$/i.test(next)) break;
    digits += next.toLowerCase();
  }
  // A letter O in place of a zero is passed on, too.
  const [first = ''] = words;
  return digits || (first.length === bytes * 2 ? first : undefined);
}

/** Reads the values that have a name, and returns the text that belongs to none. */
function readNamed(text: string, label: Label): string {
  const matches = [...text.matchAll(ANY_NAME)];
  const rest = [text.slice(0, matches[0]?.index)];
  for (const [at, match] of matches.entries()) {
    const [field = 'other'] = NAMES[match.slice(1).findIndex(Boolean)] ?? [];
    const behind = text.slice((match.index ?? 0) + match[0].length, matches[at + 1]?.index);
    if (!behind.includes('{')) rest.push(behind.replace(/^[\s:=]*.*/, ''));
    if (field === 'other') continue;
    const value =
      field === 'name' ? /^[\s:=.#"]*([\w-]+)/.exec(behind)?.[1] : valueIn(behind, BYTES[field]);
    if (!value) continue;
    const isEui = field === 'devEui' || field === 'joinEui';
    const isBackwards = field !== 'name' && /^\s*\(?(lsb|little)/i.test(behind);
    const meant = isBackwards && value.length % 2 === 0 ? reversed(value) : value;
    label.hasArray ||= isEui && !isBackwards && /\{\s*0x/i.test(behind);
    label.values[field] ??= meant;
    if (meant.length === 32 && /\b[0-9a-f]{16}\W+[0-9a-f]{16}\b/i.test(behind.slice(0, 50))) {
      label.doubts.push(
        `The ${TITLES[field]} is written like two EUIs. Compare it with the label.`,
      );
    }
    if (label.values[field] !== meant) {
      label.doubts.push(`The text has more than one ${TITLES[field]}. The first is taken.`);
    }
  }
  return rest.join('\n');
}

/** Takes values without a name by their length. Makers print the DevEUI before the JoinEUI. */
function readUnnamed(text: string, label: Label): void {
  const found = text.split(/[\n;|\t]/).flatMap((line) => {
    // Eight words of two digits are one EUI, but two words of 16 digits are no key.
    const words = line.split(/[\s,]+|(?<=\w{16})[:-]/).flatMap((word) => parseHex(word) ?? []);
    const long = words.filter((word) => word.length >= 16);
    return long.length > 0 ? long : (parseHex(line) ?? []);
  });
  const { values } = label;
  const known = Object.values(values);
  const of = (bytes: number) => [
    ...new Set(found.filter((hex) => hex.length === bytes * 2 && !known.includes(hex))),
  ];
  const [euis, keys] = [of(8), of(16)];
  if (!values.devEui && euis[0]) {
    values.devEui = euis[0];
    label.hasArray ||= /0x..?\s*,/i.test(text);
    if (euis[1]) {
      values.joinEui ??= euis[1];
      label.doubts.push('The EUIs have no names. The first is taken for the DevEUI.');
    }
  }
  if (!values.appKey && keys.length === 1) values.appKey = keys[0];
  if (keys.length > 1) label.doubts.push('Several keys have no names, so none of them is taken.');
}

/** Rewrites rows below a line of names, as a spreadsheet copies them, as a name and a value a line. */
function withoutTable(text: string): string {
  const [head = '', ...rows] = text.split('\n').filter((line) => /[\p{L}\p{N}]/u.test(line));
  if ([...head.matchAll(ANY_NAME)].length < 2 || /[0-9a-f]{8}/i.test(head)) return text;
  const separator = ['\t', '|', ';', ','].find((one) => head.includes(one));
  const cells = (line: string) => (separator ? line.split(separator) : line.trim().split(/ +/));
  const names = cells(head);
  if (rows.length === 0 || rows.some((row) => cells(row).length !== names.length)) return text;
  const named = (cell: string, at: number) =>
    names[at]?.match(ANY_NAME) ? `${names[at]}: ${cell}` : [];
  return rows.flatMap((row) => cells(row).flatMap(named)).join('\n');
}

export function parseLabel(pasted: string): Label {
  const label: Label = { values: {}, doubts: [], hasArray: false };
  if (pasted.length > LENGTH_MAX) {
    return { ...label, doubts: ['This is too long for a label. Import a list as a file.'] };
  }
  const clean = pasted
    .normalize('NFKC')
    // Invisible marks, a terminal's colours, and tags of HTML.
    .replace(/\p{Cf}|\p{Cc}\[[\d;]*m|<\/?[a-z]{1,6}>/giu, '')
    .replace(/\beui-(?=[0-9a-f]{16}\b)/gi, '')
    .replace(/\r\n?/g, '\n');
  const plain = withoutTable(clean);
  const [code] = /\bLW:\w\w:\S+/i.exec(plain) ?? [];
  if (code) readQrCode(code, label);
  readUnnamed(readNamed(code ? plain.replace(code, '\n') : plain, label), label);
  return { ...label, doubts: [...new Set(label.doubts)] };
}

/** Says what is wrong with the text of a field. An empty text is not wrong. */
export function hexProblem(field: HexField, text: string): string | undefined {
  const wanted = BYTES[field] * 2;
  const hex = parseHex(text, BYTES[field]);
  if (hex && /^0+$/.test(hex) && field !== 'joinEui' && field !== 'devAddr') {
    return 'it consists of zeros, which is a placeholder';
  }
  if (hex || !text.trim()) return undefined;
  const digits = text.replace(/^\s*eui-|0x/gi, '').replace(/[^\p{L}\p{N}]/gu, '');
  const [stray] = /[^0-9a-f]/iu.exec(digits) ?? [];
  if (stray === 'o' || stray === 'O') return `“${stray}” is no hexadecimal digit. Is it a 0?`;
  if (stray) return `“${stray}” is no hexadecimal digit`;
  return `${wanted} hexadecimal digits are needed, and this has ${digits.length}`;
}
