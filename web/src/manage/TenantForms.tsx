// The dialogs that add and edit a tenant.
import { QUOTA_LABELS } from '../access/Usage.tsx';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { go, link } from '../app/router.ts';
import { curl } from '../text/command.ts';
import {
  CheckField,
  Dialog,
  EditForm,
  Form,
  NumberField,
  TagsField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import { asOperand, commandOf, option, tagOptions } from './commands.ts';
import { Fold } from './parts.tsx';

type Fields = Omit<Schema<'Tenant'>, 'id'>;

const BLANK: Fields = {
  name: '',
  description: '',
  canHaveGateways: true,
  privateGatewaysUp: false,
  privateGatewaysDown: false,
  maxDeviceCount: 0,
  maxGatewayCount: 0,
  tags: {},
  devAddrPrefixes: [],
  quotas: null,
};
const NO_QUOTAS = { callsPerMinute: 0, downlinksPerHour: 0, codecMsPerMinute: 0, integrations: 0 };
const LABELS = {
  canHaveGateways: 'May own gateways',
  privateGatewaysUp: 'Its gateways hear only its own devices',
  privateGatewaysDown: 'Its gateways send only to its own devices',
  maxDeviceCount: 'Most devices',
  maxGatewayCount: 'Most gateways',
  devAddrPrefixes: 'DevAddr prefixes',
};
const SPELLINGS = { description: option('description'), tags: tagOptions };

function TenantFields({ bind }: Pick<ReturnType<typeof useValues<Fields>>, 'bind'>) {
  const limit = { min: 0, hint: '0 is no limit' };
  const prefixes = bind('devAddrPrefixes');
  const quotas = bind('quotas');
  const quota = (name: keyof typeof NO_QUOTAS) => ({
    label: QUOTA_LABELS[name],
    value: quotas.value?.[name] ?? 0,
    onChange: (value: number) => quotas.onChange({ ...NO_QUOTAS, ...quotas.value, [name]: value }),
  });
  return (
    <>
      <TextField label="Name" isRequired {...bind('name')} />
      <TextField label="Description" rows={2} {...bind('description')} />
      <CheckField label={LABELS.canHaveGateways} {...bind('canHaveGateways')} />
      <Fold title="Limits and tags">
        <div class="field-row">
          <NumberField label={LABELS.maxDeviceCount} {...limit} {...bind('maxDeviceCount')} />
          <NumberField label={LABELS.maxGatewayCount} {...limit} {...bind('maxGatewayCount')} />
        </div>
        <div class="field-row">
          <NumberField {...limit} {...quota('callsPerMinute')} />
          <NumberField {...limit} {...quota('downlinksPerHour')} />
        </div>
        <div class="field-row">
          <NumberField {...limit} {...quota('codecMsPerMinute')} />
          <NumberField {...limit} {...quota('integrations')} />
        </div>
        <CheckField label={LABELS.privateGatewaysUp} {...bind('privateGatewaysUp')} />
        <CheckField label={LABELS.privateGatewaysDown} {...bind('privateGatewaysDown')} />
        <TextField
          {...prefixes}
          label={LABELS.devAddrPrefixes}
          value={prefixes.value?.join(',') ?? ''}
          hint="Like 48000800/29, with commas between. If empty, those of the cluster apply."
          onChange={(typed) => prefixes.onChange(typed ? typed.split(',') : [])}
        />
        <TagsField label="Tags" {...bind('tags')} />
      </Fold>
    </>
  );
}

export function AddTenant({ onClose }: { onClose: () => void }) {
  const { values, bind } = useValues(BLANK);
  const body = { tenant: values };
  const command = commandOf({
    command: 'tenant add',
    operands: [values.name || 'NAME'],
    from: BLANK,
    to: values,
    spellings: {
      ...SPELLINGS,
      name: asOperand,
      canHaveGateways: () => ({ 'no-gateways': true }),
      maxDeviceCount: option('max-devices'),
    },
    fallback: curl(root, 'POST', '/api/tenants', { body }),
  });
  const add = async () => {
    const { id } = await call(api.POST('/api/tenants', { body }));
    go(link(['tenants', id]));
  };
  return (
    <Dialog title="Add a tenant" onClose={onClose}>
      <Form submit="Add tenant" command={command} onSubmit={add} onCancel={onClose}>
        <TenantFields bind={bind} />
      </Form>
    </Dialog>
  );
}

const versionOf = ({ tenant, updatedAt }: Schema<'TenantDetails'>) => ({
  value: tenant,
  updatedAt,
});

export function EditTenant(props: { details: Schema<'TenantDetails'>; onClose: () => void }) {
  const { details, onClose } = props;
  const path = { id: details.tenant.id };
  const edit = useEdit<Fields>({
    opened: versionOf(details),
    read: () => call(api.GET('/api/tenants/{id}', { params: { path } })).then(versionOf),
    write: (tenant, query) =>
      call(api.PUT('/api/tenants/{id}', { params: { path, query }, body: { tenant } })),
    labels: LABELS,
  });
  const command = commandOf({
    command: 'tenant update',
    operands: [edit.base.name],
    from: edit.base,
    to: edit.values,
    spellings: {
      ...SPELLINGS,
      name: option('rename'),
      devAddrPrefixes: (list) => option('dev-addr-prefixes')(list?.join(',') ?? ''),
    },
    fallback: curl(root, 'PUT', '/api/tenants/{id}', { path, body: { tenant: edit.values } }),
  });
  const saved = () => {
    toast('The tenant is saved.');
    onClose();
  };
  return (
    <Dialog title="Edit the tenant" onClose={onClose}>
      <EditForm edit={edit} command={command} onSaved={saved} onCancel={onClose}>
        <TenantFields bind={edit.bind} />
      </EditForm>
    </Dialog>
  );
}
