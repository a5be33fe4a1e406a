// The dialog that adds or changes a roaming partner, and shows the token of a new one.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { tern } from '../text/command.ts';
import {
  CheckField,
  Dialog,
  Form,
  NumberField,
  type Options,
  SelectField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { BackendFields, NO_CREDENTIALS } from './BackendFields.tsx';
import { Fold, ShownOnce } from './parts.tsx';

type Partner = Schema<'RoamingPartner'>;

const ROLE_WORDS = { BOTH: 'both', SERVING: 'serving', FORWARDING: 'forwarding' } as const;

export const ROLES: Options<Partner['role']> = [
  ['BOTH', 'Both ways'],
  ['SERVING', 'Our devices use its gateways'],
  ['FORWARDING', 'Its devices use our gateways'],
];

const BLANK: Partner = {
  netId: '',
  name: '',
  url: '',
  role: 'BOTH',
  devAddrPrefixes: [],
  joinEuiPrefixes: [],
  lifetime: 0,
  isAsynchronous: false,
  hasRoleSuffix: false,
  nsId: '',
  callsPerSecond: 100,
  token: '',
  ...NO_CREDENTIALS,
};

interface Props {
  stored?: Schema<'RoamingPartnerDetails'>;
  onClose: () => void;
}

export function RoamingPartnerDialog({ stored, onClose }: Props) {
  const first = stored?.roamingPartner ?? BLANK;
  const { values, bind } = useValues({
    ...first,
    devAddrPrefixes: first.devAddrPrefixes.join(', '),
    joinEuiPrefixes: first.joinEuiPrefixes.join(', '),
  });
  const [token, setToken] = useState('');
  if (token) {
    return (
      <ShownOnce title={`Token of ${values.netId}`} what="token" secret={token} onClose={onClose}>
        <p>
          The partner must post to <code>/api/v1/roaming</code> with the header{' '}
          <code>Authorization: Bearer TOKEN</code>.
        </p>
      </ShownOnce>
    );
  }
  const { devAddrPrefixes, joinEuiPrefixes } = values;
  const save = async () => {
    const lists = { devAddrPrefixes: [devAddrPrefixes], joinEuiPrefixes: [joinEuiPrefixes] };
    const body = { roamingPartner: { ...values, ...lists } };
    if (!stored) {
      return setToken((await call(api.POST('/api/v1/roaming-partners', { body }))).token);
    }
    const query = { ifUpdatedAt: stored.updatedAt ?? undefined };
    const params = { path: { id: first.netId }, query };
    await call(api.PUT('/api/v1/roaming-partners/{id}', { params, body }));
    toast('The partner is saved.');
    onClose();
  };
  const [netId, address] = [values.netId || 'NETID', values.url || 'URL'];
  const options = {
    name: values.name,
    role: ROLE_WORDS[values.role],
    'join-euis': joinEuiPrefixes,
    'dev-addrs': devAddrPrefixes,
    lifetime: String(values.lifetime),
    asynchronous: String(values.isAsynchronous),
    'role-suffix': String(values.hasRoleSuffix),
    'ns-id': values.nsId,
  };
  const command = stored
    ? tern('roaming update', [netId], { address, ...options })
    : tern('roaming add', [netId, address], options);
  return (
    <Dialog title={stored ? `Edit ${first.name}` : 'Add a roaming partner'} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        {!stored && <TextField label="NetID" isRequired isCode hasFocus {...bind('netId')} />}
        <TextField label="Name" {...bind('name')} />
        <TextField label="URL" isRequired isCode {...bind('url')} />
        <SelectField label="Roaming" options={ROLES} {...bind('role')} />
        <TextField
          label="JoinEUIs"
          hint="It gets the join-requests with these JoinEUIs or prefixes."
          placeholder="70b3d57ed0000000/36"
          isCode
          {...bind('joinEuiPrefixes')}
        />
        <Fold title="Addresses and protocol">
          <TextField
            label="DevAddr prefixes"
            hint="Empty for the addresses of its NetID."
            isCode
            {...bind('devAddrPrefixes')}
          />
          <NumberField
            label="Lifetime (s)"
            hint="0: stateless roaming"
            min={0}
            max={86_400}
            {...bind('lifetime')}
          />
          <CheckField label="Answer it asynchronously" {...bind('isAsynchronous')} />
          <CheckField label="Add /fns or /sns to its URL" {...bind('hasRoleSuffix')} />
          <TextField label="NSID" hint="For version 1.1." isCode {...bind('nsId')} />
          <TextField
            label="Token"
            hint={`It must call with this. Empty for ${stored ? 'the present' : 'a random'} one.`}
            isCode
            {...bind('token')}
          />
        </Fold>
        <BackendFields bind={bind} isStored={!!stored} />
      </Form>
    </Dialog>
  );
}
