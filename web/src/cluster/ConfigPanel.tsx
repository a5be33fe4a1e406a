// The three forms of EliasDB's cluster terminal: ping, join and eject.
import { useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { setQuery } from '../app/router.ts';
import { tern } from '../text/command.ts';
import { lowerCase } from '../text/format.ts';
import { Card, Form, Notice, TextField, useValues } from '../ui/index.ts';
import { ActionDialog } from './ActionDialog.tsx';
import type { Member } from './verdict.ts';

interface Peer {
  name: string;
  netaddr: string;
}

interface PeerFormProps {
  title: string;
  submit: 'Ping' | 'Join';
  hint: string;
  /** Resolves to what the form then says. */
  send: (peer: Peer) => Promise<string>;
}

export function isCalled(name: string, text: string): boolean {
  return name === text || name.split('@')[0] === text;
}

function PeerForm({ title, submit, hint, send }: PeerFormProps) {
  const { values, bind } = useValues<Peer>({ name: '', netaddr: '' });
  const [message, setMessage] = useState('');
  const peer = { name: values.name.trim(), netaddr: values.netaddr.trim() };
  const onSubmit = async () => {
    setMessage('');
    setMessage(await send(peer));
  };
  const target = peer.netaddr || peer.name || 'HOST:PORT';
  return (
    <fieldset aria-label={title}>
      <Card title={title}>
        <Form
          submit={submit}
          command={tern(`cluster ${lowerCase(submit)}`, [target])}
          onSubmit={onSubmit}
        >
          <TextField label="Name" placeholder="member1" isCode isRequired {...bind('name')} />
          <TextField
            label="Network Interface"
            placeholder="10.0.0.11:6369"
            hint={hint}
            isCode
            isRequired={submit === 'Join'}
            {...bind('netaddr')}
          />
          {message && (
            <Notice tone="good" isAlert>
              {message}
            </Notice>
          )}
        </Form>
      </Card>
    </fieldset>
  );
}

function EjectForm({ members }: { members: readonly Member[] }) {
  const [name, setName] = useState('');
  const [asked, setAsked] = useState<Member>();
  const [message, setMessage] = useState('');
  const ask = async () => {
    setMessage('');
    const [member, ...others] = members.filter((one) => isCalled(one.name, name.trim()));
    if (!member) throw new Error('no member has this name');
    if (others.length > 0) throw new Error('several members have this name: add @host');
    setAsked(member);
  };
  const eject = async (member: Member) => {
    const body = { name: String(member.nodeId) };
    const { state } = await call(api.PUT('/db/v1/cluster/eject', { body }));
    const verb = state === 'done' ? 'was' : 'is being';
    setMessage(`Member ${member.name} ${verb} ejected from the cluster`);
  };
  return (
    <fieldset aria-label="Eject a member">
      <Card title="Eject a member">
        <Form
          submit="Eject"
          command={tern('cluster remove', [name.trim() || 'NAME'])}
          onSubmit={ask}
        >
          <TextField
            label="Name"
            placeholder="member3"
            hint="You see what follows before it is done."
            value={name}
            onChange={setName}
            isCode
            isRequired
          />
          {message && (
            <Notice tone="good" isAlert>
              {message}
            </Notice>
          )}
        </Form>
      </Card>
      {asked && (
        <ActionDialog
          action="remove"
          member={asked}
          onConfirm={() => eject(asked)}
          onClose={() => setAsked(undefined)}
        />
      )}
    </fieldset>
  );
}

export function ConfigPanel({ own, members }: { own: string; members: readonly Member[] }) {
  const ping = async (body: Peer) =>
    (await call(api.PUT('/db/v1/cluster/ping', { body }))).join(', ');
  const join = async (body: Peer) => {
    const { state, node, message } = await call(api.PUT('/db/v1/cluster/join', { body }));
    if (state === 'ignored') return message;
    if (node !== own) return `${node} holds nothing, and joins the cluster of this instance`;
    // The address outlasts the new login, after which the page loads anew.
    setQuery({ joined: body.name });
    return `This instance joins the cluster of ${body.name}. Log in with one of its accounts.`;
  };
  return (
    <div class="cluster-grid">
      <PeerForm title="Ping other instance" submit="Ping" hint="A member needs none." send={ping} />
      <PeerForm
        title="Join a cluster"
        submit="Join"
        hint="Of the two, the one that holds nothing sets its data aside."
        send={join}
      />
      <EjectForm members={members} />
    </div>
  );
}
