// Tests the parser for the labels of devices, with texts in the forms that makers and tools print.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hexProblem, parseLabel } from '../src/devices/add/label.ts';

const devEui = '70b3d57ed0001234';
const joinEui = 'a840410000000101';
const appKey = '00112233445566778899aabbccddeeff';
/** The example of TR005. */
const QR =
  'LW:D0:1122334455667788:AABBCCDDEEFF0011:AABB1122:OAABBCCDDEEFF:SYYWWNNNNNN:PFOOBAR:CAF2C';

const bytes = (hex: string, between: string) => (hex.match(/../g) ?? []).join(between);

test('a QR code gives both EUIs and the serial number', () => {
  const values = { joinEui: '1122334455667788', devEui: 'aabbccddeeff0011', name: 'YYWWNNNNNN' };
  assert.deepEqual(parseLabel(QR), { values, doubts: [], hasArray: false });
  assert.deepEqual(parseLabel(`${QR}\r\n${appKey}`).values, { ...values, appKey });
  assert.deepEqual(parseLabel(`LW:D0:${joinEui}:${devEui}:00010002`).values, { joinEui, devEui });
});

test('a QR code with a wrong checksum or another schema is doubted', () => {
  assert.match(parseLabel(QR.replace('0011', '0012')).doubts.join(), /checksum/);
  const other = parseLabel(QR.replace('D0', 'D1'));
  assert.deepEqual(other.values, {});
  assert.match(other.doubts.join(), /schema/);
});

test('named values are found in any spelling', () => {
  for (const text of [
    `DevEUI: ${devEui}\nAppEUI: ${joinEui}\nAppKey: ${appKey}`,
    `APP KEY ${appKey.toUpperCase()} DEV EUI ${devEui} JOIN EUI ${joinEui} 868 MHz`,
    `Device EUI\n${bytes(devEui, '-')}\nApplication EUI\n${bytes(joinEui, ':')}\nKey\n${appKey}`,
    `AT+DEUI?\r\n+ID: DevEui, ${bytes(devEui, ' ')}\r\nAT+APPEUI=${joinEui}\r\nAT+APPKEY=${appKey}`,
    `AT+DEUI=${bytes(devEui, ' ')}\nAppEUI MSB: ${joinEui}\n<b>AppKey</b>: \x1b[32m${appKey}\x1b[0m`,
    JSON.stringify({ ids: { dev_eui: devEui, join_eui: joinEui }, keys: { app_key: appKey } }),
    JSON.stringify({ dev_eui: devEui, join_eui: joinEui, app_key: appKey }),
    `DevEUI：\u200e${devEui};AppEUI (MSB)=0x${joinEui};AppKey=${appKey.replace(/.{8}/g, '$& ')}`,
    `DevEUI (LSB): 341200D07ED5B370\nAppEUI ${joinEui}\nGenAppKey ${'1'.repeat(32)}\n${appKey}`,
  ]) {
    const wanted = { values: { devEui, joinEui, appKey }, doubts: [], hasArray: false };
    assert.deepEqual(parseLabel(text), wanted, text);
  }
});

test('a row below its headings is read by column, and two EUIs never pass for a key', () => {
  const [head, row] = [
    ['DevEUI', 'AppEUI', 'Model', 'AppKey'],
    [devEui, joinEui, 'LHT65', appKey],
  ];
  const markdown = `| ${head.join(' | ')} |\n|---|---|---|---|\n| ${row.join(' | ')} |`;
  const tables = ['\t', ',', ';', '  '].map((gap) => `${head.join(gap)}\r\n${row.join(gap)}\r\n`);
  for (const text of [...tables, markdown]) {
    const wanted = { values: { devEui, joinEui, appKey }, doubts: [], hasArray: false };
    assert.deepEqual(parseLabel(text), wanted, text);
  }
  assert.deepEqual(parseLabel(`${devEui}:${joinEui}`).values, { devEui, joinEui });
  const ragged = parseLabel(`Dev EUI App EUI App Key\n${devEui} ${joinEui} ${appKey}`);
  assert.match(ragged.doubts.join(), /like two EUIs/);
});

test('a serial number of 16 digits is no EUI', () => {
  const { values } = parseLabel(`SN: 6136A34715402206\n${devEui}`);
  assert.deepEqual(values, { name: '6136A34715402206', devEui });
});

test('the values of ABP are told apart', () => {
  const other = 'ab'.repeat(16);
  const { values } = parseLabel(`DevAddr 26011E03\nNwkSKey ${appKey}\nApp Session Key ${other}`);
  assert.deepEqual(values, { devAddr: '26011e03', nwkSKey: appKey, appSKey: other });
});

test('arrays of source code are read as written, and marked', () => {
  const label = parseLabel(
    'static const u1_t PROGMEM DEVEUI[8] = { 0x34, 0x12, 0x0, 0xD0,\n 0x7E, 0xD5, 0xB3, 0x70 };\n' +
      `static const u1_t PROGMEM APPKEY[16] =\n{ 0x${bytes(appKey, ', 0x')} };`,
  );
  assert.deepEqual(label.values, { devEui: '341200d07ed5b370', appKey });
  assert.ok(label.hasArray);
});

test('values without names are taken by their length', () => {
  assert.deepEqual(parseLabel(`${bytes(devEui, ' ')}\n${appKey}`).values, { devEui, appKey });
  assert.deepEqual(parseLabel(`eui-${devEui} ${appKey}`).values, { devEui, appKey });
  const three = parseLabel(`LA66;${devEui} ${joinEui},${appKey}`);
  assert.deepEqual(three.values, { devEui, joinEui, appKey });
  assert.match(three.doubts.join(), /first is taken for the DevEUI/);
  assert.deepEqual(parseLabel(`${appKey}\n${'ab'.repeat(16)}`).values, {});
});

test('a damaged value reaches its field, which says what is wrong', () => {
  const problem = (text: string) => hexProblem('devEui', parseLabel(text).values.devEui ?? '');
  assert.match(problem(`DevEUI ${devEui.slice(1)}`) ?? '', /16 .* has 15/);
  assert.match(problem(`DevEUI ${bytes(`${devEui}ff`, ' ')}`) ?? '', /has 18/);
  assert.match(problem('DevEUI 7OB3D57ED0001234') ?? '', /Is it a 0/);
  assert.match(problem(`DevEUI ${'0'.repeat(16)}`) ?? '', /zeros/);
  assert.equal(hexProblem('joinEui', '0'.repeat(16)), undefined);
});

test('two devices, a long list and plain words fill in nothing unnoticed', () => {
  assert.match(parseLabel(`DevEUI ${devEui}\nDevEUI ${joinEui}`).doubts.join(), /more than one/);
  assert.match(parseLabel(`${devEui}\n`.repeat(2_000)).doubts.join(), /too long/);
  assert.deepEqual(parseLabel('Keep the key in a dry place. <b>Made in 2026</b>').values, {});
});
