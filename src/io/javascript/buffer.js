// Node.js's Buffer, for payload codecs. Source: nodejs.org/api/buffer.html.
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
  const UTF16 = [
    (text) => text.split('').flatMap((unit) => [unit.charCodeAt(0), unit.charCodeAt(0) >> 8]),
    (bytes) => latin1(new Uint16Array(Uint8Array.from(bytes).buffer, 0, bytes.length >> 1)),
  ];

  // Node.js takes both alphabets, skips other characters, and stops at padding.
  function fromBase64(text) {
    const digits = text.split('=')[0].replaceAll('-', '+').replaceAll('_', '/');
    const known = digits.replace(/[^A-Za-z0-9+/]/g, '');
    return Uint8Array.fromBase64(known.length % 4 === 1 ? known.slice(0, -1) : known);
  }

  const ENCODINGS = {
    utf16le: UTF16,
    'utf-16le': UTF16,
    ucs2: UTF16,
    'ucs-2': UTF16,
    utf8: UTF8,
    'utf-8': UTF8,
    latin1: [bytesOf, latin1],
    binary: [bytesOf, latin1],
    ascii: [bytesOf, (bytes) => latin1(bytes.map((byte) => byte & 0x7f))],
    hex: [
      (text) => Uint8Array.fromHex(/^([0-9a-f]{2})*/i.exec(text)[0]),
      (bytes) => bytes.toHex(),
    ],
    base64: [fromBase64, (bytes) => bytes.toBase64()],
    base64url: [
      fromBase64,
      (bytes) => bytes.toBase64({ alphabet: 'base64url', omitPadding: true }),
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
    static alloc(length, fill = 0, name) {
      return new Buffer(length).fill(fill, 0, length, name);
    }
    static allocUnsafe(length) {
      return new Buffer(length);
    }
    static concat(list, length) {
      const all = new Buffer(list.flatMap((one) => [...one]));
      const result = new Buffer(length ?? all.length);
      all.copy(result);
      return result;
    }
    static compare(one, other) {
      const at = one.findIndex((byte, place) => byte !== other[place]);
      const isPrefix = at < 0 || at >= other.length;
      return Math.sign(isPrefix ? one.length - other.length : one[at] - other[at]);
    }
    static isEncoding(name) {
      return typeof name === 'string' && Object.hasOwn(ENCODINGS, name.toLowerCase());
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
    compare(other, otherStart, otherEnd, start, end) {
      return Buffer.compare(this.subarray(start, end), other.subarray(otherStart, otherEnd));
    }
    fill(value, ...more) {
      const [start = 0, end = this.length] = more.filter((one) => typeof one === 'number');
      const pattern = patternOf(value, more);
      for (let at = start; at < end; at++) this[at] = pattern[(at - start) % pattern.length];
      return this;
    }
    indexOf(value, ...more) {
      const from = typeof more[0] === 'number' ? more[0] : 0;
      const pattern = latin1(patternOf(value, more));
      return latin1(this).indexOf(pattern, from < 0 ? from + this.length : from);
    }
    lastIndexOf(value, ...more) {
      const from = typeof more[0] === 'number' ? more[0] : this.length;
      if (from < -this.length) return -1;
      const pattern = latin1(patternOf(value, more));
      return latin1(this).lastIndexOf(pattern, from < 0 ? from + this.length : from);
    }
    includes(...given) {
      return this.indexOf(...given) >= 0;
    }
    swap16() {
      return swap(this, 2);
    }
    swap32() {
      return swap(this, 4);
    }
    swap64() {
      return swap(this, 8);
    }
    toJSON() {
      return { type: 'Buffer', data: [...this] };
    }
  }

  // The bytes of a text, a buffer or a number. `more` may name an encoding.
  function patternOf(value, more) {
    const name = more.find((one) => typeof one === 'string');
    if (typeof value === 'string') return new Buffer(value, name);
    return ArrayBuffer.isView(value) ? value : Uint8Array.of(value);
  }

  function swap(buffer, length) {
    if (buffer.length % length) throw new RangeError(`the size is no multiple of ${length} bytes`);
    for (let at = 0; at < buffer.length; at += length) buffer.subarray(at, at + length).reverse();
    return buffer;
  }

  // A whole number that does not fit would otherwise wrap around, and become another command.
  function checkRange(name, value, length) {
    if (!name.includes('Int')) return;
    const count = 1n << BigInt(8 * length);
    const min = name.includes('UInt') ? 0n : -count / 2n;
    if (value < min || value > min + count - 1n) {
      throw new RangeError(`${value} is out of range: ${min} to ${min + count - 1n}`);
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
          checkRange(name, value, length);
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
        checkRange(name, value, length);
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
