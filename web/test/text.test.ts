// Hexadecimal, command lines, numbers and merges. The quoting is judged by real shells.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { commandOf, option, tagOptions } from '../src/manage/commands.ts';
import { curl, quote, tern } from '../src/text/command.ts';
import {
  count,
  dateAndTime,
  duration,
  number,
  sentence,
  size,
  timeSpan,
} from '../src/text/format.ts';
import { asText, base64OfHex, hexOfBase64, parseHex, parsePayload } from '../src/text/hex.ts';
import { changedFields, merge } from '../src/text/merge.ts';

/** The arguments that `shell` makes of a line that calls `tern` or `curl`. */
function argumentsOf(line: string, shell = 'sh'): string[] {
  const script = `tern() { printf '%s\\0' "$@"; }; curl() { tern "$@"; }; ${line}`;
  const env = { PATH: process.env.PATH, LC_ALL: 'C.UTF-8', TERN_TOKEN: 'token' };
  // With a socket as its input, bash would read ~/.bashrc.
  const output = execFileSync(shell, ['-c', script], { env, stdio: ['ignore', 'pipe', 'pipe'] });
  return output.toString().split('\0').slice(0, -1);
}

test('a shell reads every quoted word as it was', () => {
  const signs = Array.from({ length: 95 }, (_, index) => String.fromCharCode(32 + index));
  const words = [
    ...signs.flatMap((sign) => [sign, `${sign}a`, `a${sign}b`, sign + sign]),
    ...['', "it's", "'\\''", '$(echo a)', '`echo a`', '$PATH', '{a,b}', '~root', '/*', 'a; echo b'],
    ...['<b>"a"</b>', 'שלום עולם', '\u202eabc', 'a\u00a0b', '🛰'],
  ];
  const line = `tern ${words.map(quote).join(' ')}`;
  for (const shell of ['sh', 'bash']) assert.deepEqual(argumentsOf(line, shell), words);
});

test('control characters are written as escapes, which bash reads back', () => {
  const words = ['two\nlines', 'tab\t1', "it's\r\\n", '\u001b[2J', '\u007f', 'ä\u0085b', '$PATH\n'];
  const line = `tern ${words.map(quote).join(' ')}`;
  assert.doesNotMatch(line, /\p{Cc}/u);
  assert.deepEqual(argumentsOf(line, 'bash'), words);
});

test('a command has its options, and no name or value turns into one', () => {
  const options = {
    name: 'the roof',
    json: true,
    help: false,
    tenant: '',
    'max-eirp': 0,
    tag: ['a=1', 'b'],
  };
  assert.equal(
    tern('gateway add', ['0016'], options),
    "tern gateway add 0016 --name 'the roof' --json --max-eirp 0 --tag a=1 --tag b",
  );
  const line = tern('gateway update', ['--help me'], { rename: '-x y', 'antenna-gain': -3 });
  const expected = ['gateway', 'update', '--rename=-x y', '--antenna-gain=-3', '--', '--help me'];
  assert.deepEqual(argumentsOf(line), expected);
});

test('the type check refuses what the program does not have', () => {
  const unknown = { name: 'roof', colour: 'red' };
  // @ts-expect-error: no such command
  tern('gateway paint', ['0016']);
  // @ts-expect-error: no such option
  tern('gateway add', ['0016'], unknown);
  // @ts-expect-error: an operand is missing
  tern('gateway add', []);
  // @ts-expect-error: a required option is missing
  tern('multicast send', ['lamps']);
  // @ts-expect-error: the option needs a value
  tern('gateway add', ['0016'], { name: true });
  // @ts-expect-error: the option takes no value
  tern('gateway add', ['0016'], { json: 'yes' });
  // @ts-expect-error: no such value
  tern('multicast add', ['lamps'], { class: 'a' });

  const change = { operands: ['0016'] as const, from: { id: 1 }, to: { id: 2 }, fallback: '' };
  commandOf({ ...change, command: 'gateway add', spellings: { id: (name) => ({ name }) } });
  // @ts-expect-error: no such option
  commandOf({ ...change, command: 'gateway add', spellings: { id: (id) => ({ name: id, id }) } });

  const root = new URL('https://example.org/');
  // @ts-expect-error: the route has no such method
  curl(root, 'DELETE', '/api/v1/summary');
  // @ts-expect-error: the parameter is missing
  curl(root, 'GET', '/api/tenants/{id}');
  // @ts-expect-error: the body of another route
  curl(root, 'POST', '/api/tenants', { body: { application: { name: 'office' } } });
});

test('a time span keeps its second unit', () => {
  assert.deepEqual([-1, 59.6, 128, 3_659, 7_199, 2 ** 19].map(timeSpan), [
    '0 s',
    '1 min',
    '2 min 8 s',
    '1 h',
    '1 h 59 min',
    '6 days 1 h',
  ]);
});

test('a curl line keeps the sub-path, the token and the body', () => {
  const body = { tenant: { name: 'it\'s "$PATH"\n' } };
  const line = curl(new URL('https://example.org/tern/'), 'PUT', '/api/tenants/{id}', {
    path: { id: "it's/1" },
    body,
  });
  const words = argumentsOf(line);
  const after = (name: string) => words[words.indexOf(name) + 1] ?? '';
  assert.equal(after('-X'), 'PUT');
  assert.equal(after('-H'), 'Authorization: Bearer token');
  assert.ok(words.includes("https://example.org/tern/api/tenants/it's%2F1"));
  assert.deepEqual(JSON.parse(after('-d')), body);
});

test('a change that `tern` cannot spell is shown as curl', () => {
  const from = { note: 'old', limit: 0, tags: { a: '1' } as Record<string, string> };
  const line = (changes: Partial<typeof from>) =>
    commandOf({
      command: 'tenant update',
      operands: ['x'],
      from,
      to: { ...from, ...changes },
      spellings: { note: option('description'), tags: tagOptions },
      fallback: 'curl -X PUT',
    });
  const spelt = line({ note: 'new', tags: { a: '1', b: '' } });
  assert.equal(spelt, 'tern tenant update x --description new --tag b=');
  const others: Partial<typeof from>[] = [
    { note: '' },
    { limit: 1 },
    { tags: {} },
    { tags: { a: '1', 'b=c': '2' } },
  ];
  for (const changes of others) assert.match(line(changes), /^curl /);
});

test('an EUI is read in every usual spelling', () => {
  for (const text of [
    '70B3D57ED0050A01',
    ' 70-b3-d5-7e-d0-05-0a-01\n',
    '70:B3:D5:7E:D0:05:0A:01',
    '70b3.d57e.d005.0a01',
    '0x70B3D57ED0050A01',
    'eui-70b3d57ed0050a01',
    '{ 0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0x5, 0xA, 0x01 };',
    '"70\u2013B3\u00a0D5\u200b7ED0050A01"',
    '７０B3D57ED0050A01',
  ]) {
    assert.equal(parseHex(text, 8), '70b3d57ed0050a01', text);
  }
});

test('text that is not the wanted bytes is refused', () => {
  for (const text of ['', '70b3d57ed0050a', '70b3d57ed0050a0102', '7Ob3d57ed0050a01']) {
    assert.equal(parseHex(text, 8), undefined, text);
  }
  for (const text of ['abc', 'hello', '01_02']) assert.equal(parseHex(text), undefined, text);
  assert.equal(parseHex(''), '');
});

test('a payload is shown as text only if all of it is printable', () => {
  assert.equal(asText(btoa('21.5 C')), ' “21.5 C”');
  for (const other of ['', 'ab', '21.5\n', 'caf\xe9']) assert.equal(asText(btoa(other)), '');
});

test('a payload with half bytes is refused, and not joined', () => {
  for (const text of ['1 2 3 4', '012 3', '0x123'])
    assert.equal(parsePayload(text), undefined, text);
  for (const text of ['01 02', '0102', '0x1, 0x2']) assert.equal(parsePayload(text), '0102', text);
});

test('all bytes go from hexadecimal to base64 and back', () => {
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  assert.equal(base64OfHex(bytes.toString('hex')), bytes.toString('base64'));
  assert.equal(hexOfBase64(bytes.toString('base64')), bytes.toString('hex'));
});

test('numbers, sizes and times are written for people', () => {
  assert.deepEqual([1234567, -7.26].map(number), ['1,234,567', '-7.3']);
  const counts = [count(0, 'device'), count(1, 'device'), count(1200, 'entry', 'entries')];
  assert.deepEqual(counts, ['0 devices', '1 device', '1,200 entries']);
  const sizes = [0, 999, 1000, 1_540_000, 2e15].map(size);
  assert.deepEqual(sizes, ['0 B', '999 B', '1 kB', '1.5 MB', '2,000 TB']);
  const durations = [59.9, 60, 3599, 3600, 172_799, 172_800].map(duration);
  assert.deepEqual(durations, ['59 s', '1 min', '59 min', '1 h', '47 h', '2 days']);
  assert.equal(dateAndTime(new Date(2026, 2, 1, 4, 3, 9).getTime()), '2026-03-01 04:03:09');
});

test('a message becomes a sentence, and a name at its start keeps its case', () => {
  assert.equal(sentence('there is no tenant `a`'), 'There is no tenant `a`.');
  assert.equal(sentence('which region?'), 'Which region?');
  for (const text of ['rx1Delay: at most 15', 'devEui is taken', 'n1@host does not answer']) {
    assert.equal(sentence(text), `${text}.`);
  }
});

test('a merge takes both edits, tag by tag, and names the clashes', () => {
  const tags: Record<string, string> = { kept: '1', mine: '1', theirs: '1' };
  const base = { name: 'a', note: 'a', size: 1, list: [1], place: { x: 0, y: 0 }, tags };
  const mine = { ...base, name: 'b', size: 2, place: { x: 1, y: 0 } };
  const theirs = { ...base, name: 'c', note: 'c', size: 2, list: [1, 2], place: { x: 0, y: 1 } };
  mine.tags = { kept: '1', theirs: '1', added: '2' };
  theirs.tags = { kept: '1', mine: '1', other: '3' };
  const value = { ...mine, note: 'c', list: [1, 2], tags: { kept: '1', added: '2', other: '3' } };
  assert.deepEqual(merge(base, mine, theirs), { value, clashes: ['name', 'place'] });
  const retagged = (kept: string) => ({ ...base, tags: { ...tags, kept } });
  assert.deepEqual(merge(base, retagged('2'), retagged('3')).clashes, ['tags']);
  assert.deepEqual(changedFields({ tags: { a: '', b: '' } }, { tags: { b: '', a: '' } }), []);
});
