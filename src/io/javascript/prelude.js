// Sets up the globals of a script, and returns the function that runs it for one input.
// `body` runs the script's top level and returns its entry points; `load` returns a module.
// Source: LoRa Alliance TS013.
(function (body, load) {
  const LINES_MAX = 50;
  const CHARS_MAX = 500;
  // A script can replace any of these.
  const { parse, stringify } = JSON;
  const { construct, deleteProperty, ownKeys } = Reflect;
  const RealDate = Date;

  let now = 0;
  RealDate.now = () => now;
  globalThis.Date = new Proxy(RealDate, {
    construct: (date, given, target) => construct(date, given.length ? given : [now], target),
    apply: () => new RealDate(now).toString(),
  });

  function plain(name, value) {
    // `value` is what `toJSON` has made of a Buffer.
    if (ArrayBuffer.isView(this[name])) return Array.from(this[name]);
    if (typeof value === 'string') return value.toWellFormed();
    if (value === undefined || typeof value === 'bigint') return null;
    return value;
  }

  function text(value) {
    const isData = typeof value === 'object' && !(value instanceof Error);
    return `${isData ? stringify(value, plain) : String(value)}`.slice(0, CHARS_MAX);
  }

  const texts = (list) => (list ? [].concat(list).slice(0, LINES_MAX).map(text) : []);

  let lines = [];
  function log(...values) {
    if (lines.length >= LINES_MAX) return;
    try {
      lines.push(values.map(text).join(' ').slice(0, CHARS_MAX));
    } catch (error) {
      lines.push(`(${error})`);
    }
  }
  globalThis.console = { log, debug: log, info: log, warn: log, error: log };

  function decode(script, { bytes, fPort }, variables) {
    if (script.decodeUplink) {
      const out = script.decodeUplink({ bytes, fPort, recvTime: new RealDate(now), variables });
      return ['decodeUplink', out, out?.data];
    }
    if (script.Decode) return ['Decode', {}, script.Decode(fPort, bytes, variables)];
    if (script.Decoder) return ['Decoder', {}, script.Decoder(bytes, fPort)];
    throw new ReferenceError('the script has no function decodeUplink');
  }

  function encode(script, { object, fPort: given }, variables) {
    const fPort = given ?? undefined;
    if (script.encodeDownlink) {
      const out = script.encodeDownlink({ data: object, fPort, variables });
      return ['encodeDownlink', out, { bytes: out?.bytes, fPort: out?.fPort }];
    }
    if (script.Encode) return ['Encode', {}, { bytes: script.Encode(fPort, object, variables) }];
    if (script.Encoder) return ['Encoder', {}, { bytes: script.Encoder(object, fPort) }];
    throw new ReferenceError('the script has no function encodeDownlink');
  }

  const known = new Set(ownKeys(globalThis));
  return function (question) {
    const { task, variables, unixMs } = parse(question);
    now = unixMs;
    lines = [];
    try {
      // A script can also make its entry points as globals.
      const script = body(load);
      for (const name in script) script[name] ||= globalThis[name];
      const [entry, out, result] = task.decode
        ? decode(script, task.decode, variables)
        : encode(script, task.encode, variables);
      const [errors, warnings] = [texts(out?.errors), texts(out?.warnings)];
      return stringify({ entry, result, errors, warnings, console: lines }, plain);
    } catch (error) {
      const thrown = error === null ? 'out of memory' : text(error);
      return stringify({ thrown, stack: text(error?.stack ?? ''), console: lines }, plain);
    } finally {
      for (const name of ownKeys(globalThis)) {
        if (!known.has(name)) deleteProperty(globalThis, name);
      }
    }
  };
});
