// Registers a gateway by its EUI.
import { Lock } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { go, link, queryParam } from '../app/router.ts';
import { may, tenants } from '../app/session.ts';
import { parseHex } from '../text/hex.ts';
import { Card, Empty, Form, Page, TenantField, TextField, toast, useValues } from '../ui/index.ts';
import { addCommand, draftOf, gatewayOf, LABELS, NEW_GATEWAY, positionError } from './draft.ts';
import { LocationFields, MoreFields } from './fields.tsx';

const EUI_NEEDED = 'A gateway’s EUI has 16 hexadecimal digits';

function euiHint(text: string): string {
  const [eui, mac] = [parseHex(text, 8), parseHex(text, 6)];
  if (eui) return eui === text ? 'As the packet forwarder sends it.' : `Read as ${eui}.`;
  if (!mac) return 'On its label, or gateway_ID in its packet forwarder. Any spelling will do.';
  const usual = `${mac.slice(0, 6)}fffe${mac.slice(6)}`;
  return `This looks like a MAC address. Many gateways make the EUI ${usual} of it.`;
}

interface Props {
  initialEui?: string;
  /** Asks only for what a gateway must have. */
  isBrief?: boolean;
  onAdded?: (gatewayId: string) => void;
  onCancel?: () => void;
}

export function AddGatewayForm({ initialEui = '', isBrief, onAdded, onCancel }: Props) {
  const form = useValues(draftOf(NEW_GATEWAY));
  const [euiText, setEuiText] = useState(initialEui);
  const [tenantId, setTenantId] = useState('');
  const gatewayId = parseHex(euiText, 8) ?? '';
  const name = form.values.name.trim() || gatewayId;
  const gateway = gatewayOf({ ...NEW_GATEWAY, gatewayId, tenantId }, { ...form.values, name });
  const tenant = tenants.value.find(({ id }) => id === tenantId);
  const add = async () => {
    const mistake = gatewayId ? positionError(form.values) : EUI_NEEDED;
    if (mistake) throw new Error(mistake);
    await call(api.POST('/api/gateways', { body: { gateway } }));
    toast(`Gateway ${gatewayId} is registered.`);
    onAdded?.(gatewayId);
  };
  return (
    <Form
      submit="Register gateway"
      command={addCommand(gateway, tenants.value.length > 1 ? tenant?.name : undefined)}
      onSubmit={add}
      onCancel={onCancel}
    >
      <div class="field-row">
        <TextField
          label="Gateway EUI"
          name="gatewayId"
          hint={euiHint(euiText)}
          value={euiText}
          onChange={setEuiText}
          isCode
          generates="eui"
          isRequired
          hasFocus={!isBrief && !initialEui}
        />
        <TextField
          label={LABELS.name}
          hint="Optional, like “town hall roof”."
          hasFocus={initialEui !== ''}
          {...form.bind('name')}
        />
      </div>
      <TenantField right="gateways" name="tenantId" value={tenantId} onChange={setTenantId} />
      {!isBrief && <LocationFields form={form} gatewayId={gatewayId} />}
      {!isBrief && (
        <details>
          <summary>Description, radio and tags</summary>
          <div class="stack">
            <MoreFields form={form} />
          </div>
        </details>
      )}
    </Form>
  );
}

export function NotAllowed() {
  return (
    <Empty icon={Lock} title="You may not change gateways">
      An administrator of your tenant can give you this right.
    </Empty>
  );
}

export function AddGateway() {
  const initialEui = queryParam('gatewayId');
  return (
    <Page title="Add a gateway" parent={['Gateways', link(['gateways'])]} isNarrow>
      <Card>
        {may('gateways') ? (
          <AddGatewayForm
            key={initialEui}
            initialEui={initialEui}
            onAdded={(gatewayId) => go(link(['gateways', gatewayId]))}
            onCancel={() => go(link(['gateways']))}
          />
        ) : (
          <NotAllowed />
        )}
      </Card>
    </Page>
  );
}
