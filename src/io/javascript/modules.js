// Lets a script that is written as a module run as the body of a function, which each frame runs
// anew. The packages are those that ChirpStack offers: `chirpstack/src/codec/js/mod.rs`.
(function () {
  const { Buffer } = globalThis;

  function floatType(isLittleEndian, length) {
    return `${length === 4 ? 'Float' : 'Double'}${isLittleEndian ? 'LE' : 'BE'}`;
  }

  const PACKAGES = {
    buffer: { Buffer },
    'base64-js': {
      byteLength: (text) => Buffer.byteLength(text, 'base64'),
      toByteArray: (text) => new Uint8Array(Buffer.from(text, 'base64')),
      fromByteArray: (bytes) => Buffer.from(bytes).toString('base64'),
    },
    ieee754: {
      read(bytes, at, isLittleEndian, _, length) {
        if (length !== 2) return Buffer.from(bytes)[`read${floatType(isLittleEndian, length)}`](at);
        return new DataView(Uint8Array.from(bytes).buffer).getFloat16(at, isLittleEndian);
      },
      write(bytes, value, at, isLittleEndian, _, length) {
        const own = Buffer.alloc(length);
        if (length !== 2) own[`write${floatType(isLittleEndian, length)}`](value);
        else new DataView(own.buffer).setFloat16(0, value, isLittleEndian);
        own.forEach((byte, place) => (bytes[at + place] = byte));
      },
    },
  };

  function load(name) {
    const exported = PACKAGES[name.replace(/^node:/, '')];
    if (!exported) throw new ReferenceError(`there is no module ${name}`);
    return { ...exported, default: exported };
  }

  // A statement begins a line, or follows another one in a script that is minified.
  const BEGIN = '(?<=^[ \\t]*|[;}][ \\t]*)';
  const NAMES = '(?:([\\w$\\s,*{}]+?)\\s*from\\s*)?';
  const IMPORT = new RegExp(`${BEGIN}import\\b\\s*${NAMES}(['"][^'"]+['"])`, 'gm');
  const EXPORT_LIST = new RegExp(`${BEGIN}export\\s*\\{([^}]*)\\}`, 'gm');
  const EXPORT = new RegExp(`${BEGIN}export\\s+(default\\s+)?(function\\b|class\\b)?`, 'gm');

  // Errors keep their line numbers.
  const lineEnds = (text) => text.replace(/[^\n]/g, '');

  function declarations(names, from) {
    const named = /\{([^}]*)\}/.exec(names)?.[1].replace(/\s+as\s+/g, ':').replace(/\s/g, '');
    const whole = /\*\s*as\s+([\w$]+)/.exec(names)?.[1];
    const first = /^[\w$]+/.exec(names)?.[0];
    const patterns = [named && `{${named}}`, whole, first && `{default: ${first}}`];
    return patterns.filter(Boolean).map((one) => `var ${one} = arguments[0](${from});`).join('');
  }

  function renamed(list) {
    const pairs = list.split(',').map((one) => one.trim().split(/\s+as\s+/));
    const aliases = pairs.filter(([, alias]) => alias && alias !== 'default');
    return aliases.map(([own, alias]) => `var ${alias} = ${own};`).join('');
  }

  function asBody(script) {
    return script
      .replace(IMPORT, (all, names = '', from) => declarations(names, from) + lineEnds(all))
      .replace(EXPORT_LIST, (all, list) => renamed(list) + lineEnds(all))
      .replace(EXPORT, (all, byDefault, word) => lineEnds(all) + (word ?? (byDefault ? '0,' : '')));
  }

  return { load, asBody };
});
