// One `tern serve` process on loopback, with its own ports and data folder.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { BINARY, plainEnvironment, until } from './env.ts';

const COOKIE = 'aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0';
/** Above Linux's range for outgoing connections, so a stopped node finds its ports free again. */
const FIRST_PORT = 61_000;
const PORTS_EACH = 6;
const BLOCKS = 750;

export type Settings = Readonly<Record<string, string>>;
export type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';

/** Reserves the ports `first + 1` to `first + 5` by listening on `first`. */
export async function reservePorts(): Promise<{ first: number; lock: Server }> {
  return until('free ports', async () => {
    const first = FIRST_PORT + randomInt(BLOCKS) * PORTS_EACH;
    const lock = createServer().listen(first, '127.0.0.1').unref();
    await once(lock, 'listening');
    return { first, lock };
  });
}

const alive = new Set<TernNode>();
// A paused process would not notice that its standard input has ended.
process.on('exit', () => {
  for (const node of alive) node.discard();
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));

export class TernNode {
  /** Like `n1@127.0.0.1`. */
  readonly name: string;
  /** Like `http://127.0.0.1:61001/`. */
  readonly url: string;
  readonly ports: Readonly<Record<'http' | 'udp' | 'mqtt' | 'peers' | 'relay', number>>;
  /** The address on which it listens for other nodes, like `127.0.0.1:61004`. */
  readonly peerAddress: string;
  readonly folder = mkdtempSync(join(tmpdir(), 'tern-web-'));
  readonly data = join(this.folder, 'data');
  /** A change holds from the next start. */
  readonly settings: Record<string, string>;
  /** More variables for the next start. */
  readonly environment: Record<string, string> = {};
  /** What the process has printed. */
  log = '';
  private child: ChildProcess | undefined;
  private readonly lock: Server;

  private constructor(short: string, first: number, lock: Server, settings: Settings) {
    this.name = `${short}@127.0.0.1`;
    this.ports = {
      http: first + 1,
      udp: first + 2,
      mqtt: first + 3,
      peers: first + 4,
      relay: first + 5,
    };
    this.url = `http://127.0.0.1:${this.ports.http}/`;
    this.peerAddress = `127.0.0.1:${this.ports.peers}`;
    this.lock = lock;
    this.settings = {
      data: this.data,
      region: 'EU868',
      'listen.http': `127.0.0.1:${this.ports.http}`,
      'listen.gateways': `127.0.0.1:${this.ports.udp}`,
      'listen.station': '',
      'listen.mqtt': `127.0.0.1:${this.ports.mqtt}`,
      'listen.peers': this.peerAddress,
      'node.name': this.name,
      'cluster.address': this.peerAddress,
      'cluster.cookie': COOKIE,
      'cluster.ticktime': '2s',
      'alerts.delay': '1s',
      'storage.reserve': '1MiB',
      ...settings,
    };
    alive.add(this);
  }

  /** Prepares a node without starting it. */
  static async prepare(short: string, settings: Settings = {}): Promise<TernNode> {
    const { first, lock } = await reservePorts();
    return new TernNode(short, first, lock, settings);
  }

  get pid(): number | undefined {
    return this.child?.pid;
  }

  get isRunning(): boolean {
    return this.child?.exitCode === null && this.child.signalCode === null;
  }

  /** The password of `admin`, if this node has made its cluster. */
  get firstPassword(): string {
    return readFileSync(join(this.data, 'admin.password'), 'utf8').trim();
  }

  /** Starts the process, also after `kill` or `stop`, without waiting for it. */
  spawn(): void {
    if (this.isRunning) return;
    const sets = Object.entries(this.settings).flatMap((pair) => ['--set', pair.join('=')]);
    const options = { cwd: this.folder, env: { ...plainEnvironment(), ...this.environment } };
    this.child = spawn(BINARY, ['serve', '--until-stdin-ends', ...sets], options);
    this.child.stderr?.setEncoding('utf8').on('data', (part: string) => {
      this.log += part;
    });
  }

  /** Starts the process, and waits until the node is ready. */
  async start(): Promise<void> {
    this.spawn();
    await until(`${this.name} is ready`, () => {
      return this.call('GET', '/health/ready').catch((cause) => {
        throw new Error(`${cause}\n${this.log}`);
      });
    });
  }

  /** Ends the process at once, as a crash does. */
  kill(): Promise<void> {
    return this.end('SIGKILL');
  }

  /** Ends the process in order. */
  stop(): Promise<void> {
    return this.end('SIGTERM');
  }

  /** Suspends the process, like a machine that hangs. */
  pause(): void {
    this.child?.kill('SIGSTOP');
  }

  resume(): void {
    this.child?.kill('SIGCONT');
  }

  /** Calls the API as the local administrator. Throws unless the status is 200. */
  async call<T = unknown>(method: Method, path: string, body?: unknown): Promise<T> {
    const socketPath = join(this.data, 'tern.sock');
    const sent = request({ socketPath, method, path, agent: false });
    const [response] = await once(sent.end(JSON.stringify(body)), 'response');
    const answer = await text(response);
    if (response.statusCode !== 200) throw new Error(`${method} ${path}: ${answer}`);
    return JSON.parse(answer) as T;
  }

  /** Runs a command like `tern device list` against this node, and returns its output. */
  async run(...words: string[]): Promise<string> {
    const options = { env: { ...plainEnvironment(), TERN_DATA: this.data } };
    return (await promisify(execFile)(BINARY, words, options)).stdout;
  }

  /** Kills the process, and deletes its data. */
  discard(): void {
    this.child?.kill('SIGKILL');
    this.lock.close();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
    alive.delete(this);
  }

  private async end(signal: NodeJS.Signals): Promise<void> {
    if (!this.child || !this.isRunning) return;
    const ended = once(this.child, 'exit');
    this.child.kill(signal);
    this.resume();
    await ended;
  }
}
