// Relays the TCP connections between nodes, and holds back all bytes between two that are cut.
// It runs in a thread of its own, because a busy test would delay the heartbeats of Raft.
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { parentPort, workerData } from 'node:worker_threads';

const connections = new Set();
/** Each cut has the `pid` of a node that connects, and the `port` that it no longer reaches. */
let cuts = [];

/** Whether the process `pid` holds the other end of `socket`. Source: proc_net(5). */
function comesFrom(socket, pid) {
  const address = (port = 0) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const ends = `${address(socket.remotePort)} ${address(socket.localPort)}`;
  const rows = readFileSync('/proc/net/tcp', 'utf8').split('\n');
  const inodes = rows.filter((row) => row.includes(ends)).map((row) => row.trim().split(/ +/)[9]);
  const folder = `/proc/${pid}/fd`;
  const targets = unlessGone(() => readdirSync(folder))?.map((fd) =>
    unlessGone(() => readlinkSync(`${folder}/${fd}`)),
  );
  return inodes.some((inode) => targets?.includes(`socket:[${inode}]`));
}

function unlessGone(read) {
  try {
    return read();
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
  }
}

function update(connection) {
  const { caller, callee, port } = connection;
  const isOpen = !cuts.some((cut) => cut.port === port && comesFrom(caller, cut.pid));
  if (isOpen === connection.isOpen) return;
  connection.isOpen = isOpen;
  if (isOpen) {
    caller.pipe(callee).pipe(caller);
  } else {
    caller.unpipe(callee);
    callee.unpipe(caller);
  }
}

function accept(caller, port) {
  const callee = connect({ port, host: '127.0.0.1', noDelay: true });
  const connection = { caller, callee, port, isOpen: false };
  const end = () => {
    connections.delete(connection);
    caller.destroy();
    callee.destroy();
  };
  // Nodes die in these tests, so a reset is no error.
  for (const socket of [caller, callee]) socket.on('error', end).on('close', end);
  connections.add(connection);
  update(connection);
}

for (const { relay, peers } of workerData) {
  const server = createServer({ noDelay: true }, (caller) => accept(caller, peers));
  await once(server.listen(relay, '127.0.0.1'), 'listening');
}
parentPort.on('message', (message) => {
  cuts = message;
  for (const connection of connections) update(connection);
});
parentPort.postMessage('listening');
