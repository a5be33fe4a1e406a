// Adds another node. It is pinged first, so that the operator learns what it would give up.
import { useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { curl, mention, tern } from '../text/command.ts';
import { CheckField, Dialog, Form, Notice, TextField, toast } from '../ui/index.ts';

export function AddDialog({ voters, onClose }: { voters: number; onClose: () => void }) {
  const [node, setNode] = useState('');
  const [found, setFound] = useState<{ name: string; holds: string }>();
  const [isConfirmed, setConfirmed] = useState(false);
  const body = { sname: node.trim(), confirm: true };

  const add = async () => {
    const pong = await call(api.POST('/api/v1/cluster/ping', { body: { node: body.sname } }));
    if (!pong.answered) throw new Error(`The node cannot be added: ${pong.error}`);
    if (pong.isMember) throw new Error(`${pong.name} is already in this cluster`);
    const holds = pong.holds ?? 'data that it does not list';
    if (holds && !isConfirmed) return setFound({ name: pong.name, holds });
    const answer = await call(api.POST('/api/servers', { body }));
    toast(`${answer.node} sets its data aside and joins.`);
    onClose();
  };
  const changeNode = (text: string) => {
    setNode(text);
    setFound(undefined);
    setConfirmed(false);
  };
  const join = tern('cluster join', [body.sname || 'NAME@HOST']);

  return (
    <Dialog title="Add a node" onClose={onClose}>
      <Form
        submit="Add the node"
        command={found ? curl(root, 'POST', '/api/servers', { body }) : join}
        isDangerous={found !== undefined}
        isDisabled={found !== undefined && !isConfirmed}
        onSubmit={add}
        onCancel={onClose}
      >
        <TextField
          label="Name of the node"
          name="node"
          value={node}
          onChange={changeNode}
          placeholder="tern@10.0.0.12"
          hint={
            <>
              name@host, name@host:port or host:port. It must run with the same cookie:{' '}
              <code>{mention('cluster cookie')}</code> says how to copy it.
            </>
          }
          isCode
          isRequired
          hasFocus
        />
        <Notice tone="warning" title="The data on that node is set aside">
          It gets the devices, users and passwords of this cluster instead. Its old data stays in
          its data folder, and is no longer served.
        </Notice>
        {voters === 1 && (
          <Notice tone="warning" title="Two nodes need each other">
            While either is away, the other serves devices but refuses changes. Add a third node,
            which can be a witness: a small machine that only votes.
          </Notice>
        )}
        {found && (
          <Notice tone="bad" title={`${found.name} holds ${found.holds}`} isAlert>
            <CheckField label="Set this data aside" value={isConfirmed} onChange={setConfirmed} />
          </Notice>
        )}
      </Form>
    </Dialog>
  );
}
