// The part of Node.js's Buffer that payload codecs use. Source: nodejs.org/api/buffer.html.
(function () {
  const bytesOf = (text) => Array.from(text, (char) => char.charCodeAt(0));
  const latin1 = (bytes) => String.fromCharCode(...bytes);

  function utf8(bytes) {
    let text = '';
    for (let at = 0; at < bytes.length; ) {
      const first = bytes[at];
      const length = first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
      try {
        text += decodeURIComponent(escape(latin1(bytes.subarray(at, at + length))));
        at += length;
      } catch {
        text += '\ufffd';
        at += 1;
      }
    }
    return text;
  }

  const UTF8 = [(text) => bytesOf(unescape(encodeURIComponent(text))), utf8];
  const ENCODINGS = {
    utf8: UTF8,
    'utf-8': UTF8,
    latin1: [bytesOf, latin1],
    binary: [bytesOf, latin1],
    ascii: [bytesOf, (bytes) => latin1(bytes.map((byte) => byte & 0x7f))],
    hex: [
      (text) => Uint8Array.fromHex(/^([0-9a-f]{2})*/i.exec(text)[0]),
      (bytes) => bytes.toHex(),
    ],
    base64: [
      (text) => Uint8Array.fromBase64(text.replaceAll('-', '+').replaceAll('_', '/')),
      (bytes) => bytes.toBase64(),
    ],
  };

  function encoding(name = 'utf8') {
    const known = ENCODINGS[name.toLowerCase()];
    if (!known) throw new TypeError(`Unknown encoding: ${name}`);
    return known;
  }

  class Buffer extends Uint8Array {
    constructor(value, ...more) {
      if (typeof value === 'string') super(encoding(more[0])[0](value));
      else super(value, ...more);
    }
    static from(value, ...more) {
      return new Buffer(value?.type === 'Buffer' ? value.data : value, ...more);
    }
    static alloc(length, fill = 0) {
      return new Buffer(length).fill(fill);
    }
    static allocUnsafe(length) {
      return new Buffer(length);
    }
    static concat(list) {
      return new Buffer(list.flatMap((one) => [...one]));
    }
    static isBuffer(value) {
      return value instanceof Buffer;
    }
    static byteLength(value, name) {
      return new Buffer(value, name).length;
    }
    slice(start, end) {
      return this.subarray(start, end);
    }
    toString(name, start, end) {
      return encoding(name)[1](this.subarray(start, end));
    }
    write(text, ...more) {
      const at = typeof more[0] === 'number' ? more[0] : 0;
      const name = more.find((one) => typeof one === 'string');
      const length = typeof more[1] === 'number' ? more[1] : undefined;
      return new Buffer(text, name).copy(this, at, 0, length);
    }
    copy(target, at = 0, start = 0, end = this.length) {
      const part = this.subarray(start, end).subarray(0, target.length - at);
      target.set(part, at);
      return part.length;
    }
    equals(other) {
      return this.length === other.length && this.every((byte, at) => byte === other[at]);
    }
  }

  function define(name, read, write) {
    for (const spelling of [name, name.replace('UInt', 'Uint')]) {
      Object.defineProperty(Buffer.prototype, `read${spelling}`, { value: read, writable: true });
      Object.defineProperty(Buffer.prototype, `write${spelling}`, { value: write, writable: true });
    }
  }

  const view = (buffer) => new DataView(buffer.buffer, buffer.byteOffset, buffer.length);
  const FIXED = [
    ['UInt8', 'Uint8', 1],
    ['Int8', 'Int8', 1],
    ['UInt16', 'Uint16', 2],
    ['Int16', 'Int16', 2],
    ['UInt32', 'Uint32', 4],
    ['Int32', 'Int32', 4],
    ['Float', 'Float32', 4],
    ['Double', 'Float64', 8],
    ['BigUInt64', 'BigUint64', 8],
    ['BigInt64', 'BigInt64', 8],
  ];
  for (const [name, type, length] of FIXED) {
    for (const order of length === 1 ? [''] : ['LE', 'BE']) {
      define(
        name + order,
        function (at = 0) {
          return view(this)[`get${type}`](at, order === 'LE');
        },
        function (value, at = 0) {
          view(this)[`set${type}`](at, value, order === 'LE');
          return at + length;
        },
      );
    }
  }

  // Whole numbers of one to six bytes.
  for (const name of ['UIntLE', 'UIntBE', 'IntLE', 'IntBE']) {
    const place = (at, length, digit) => at + (name.endsWith('LE') ? digit : length - 1 - digit);
    define(
      name,
      function (at, length) {
        let value = 0;
        for (let digit = 0; digit < length; digit++) {
          value += view(this).getUint8(place(at, length, digit)) * 256 ** digit;
        }
        return name.startsWith('Int') && value >= 256 ** length / 2 ? value - 256 ** length : value;
      },
      function (value, at, length) {
        for (let digit = 0; digit < length; digit++) {
          view(this).setUint8(place(at, length, digit), Math.floor(value / 256 ** digit));
        }
        return at + length;
      },
    );
  }

  globalThis.Buffer = Buffer;
  globalThis.atob ??= (text) => latin1(Uint8Array.fromBase64(text));
  globalThis.btoa ??= (text) => new Uint8Array(bytesOf(text)).toBase64();
});
