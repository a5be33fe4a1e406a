// Changes a gateway without overwriting what somebody else has saved since the form was opened.
import { useRef } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { go, link } from '../app/router.ts';
import { may } from '../app/session.ts';
import { EditForm, useEdit } from '../ui/EditConflict.tsx';
import { Card, Loaded, Page, TextField, toast } from '../ui/index.ts';
import { NotAllowed } from './AddGateway.tsx';
import { draftOf, gatewayOf, LABELS, positionError, updateCommand } from './draft.ts';
import { LocationFields, MoreFields } from './fields.tsx';
import { reportedLocation, useGateway, useReports } from './queries.ts';

type Details = Schema<'GatewayDetails'>;

const versionOf = ({ gateway, updatedAt }: Details) => ({ value: draftOf(gateway), updatedAt });

function Fields({ opened }: { opened: Details }) {
  // The form does not hold all that a PUT replaces.
  const stored = useRef(opened.gateway);
  const path = { gatewayId: opened.gateway.gatewayId };
  const edit = useEdit({
    opened: versionOf(opened),
    labels: LABELS,
    read: async () => {
      const details = await call(api.GET('/api/gateways/{gatewayId}', { params: { path } }));
      stored.current = details.gateway;
      return versionOf(details);
    },
    write: async (draft, query) => {
      const mistake = positionError(draft);
      if (mistake) throw new Error(mistake);
      const body = { gateway: gatewayOf(stored.current, draft) };
      await call(api.PUT('/api/gateways/{gatewayId}', { params: { path, query }, body }));
    },
  });
  const reported = reportedLocation(useReports(path.gatewayId).data?.reports);
  const leave = () => go(link(['gateways', path.gatewayId]));
  const onSaved = () => {
    toast('The gateway is saved.');
    leave();
  };
  const command = updateCommand(stored.current, gatewayOf(stored.current, edit.values));
  return (
    <EditForm edit={edit} command={command} onSaved={onSaved} onCancel={leave}>
      <TextField label={LABELS.name} isRequired {...edit.bind('name')} />
      <LocationFields form={edit} gatewayId={path.gatewayId} reported={reported} />
      <MoreFields form={edit} />
    </EditForm>
  );
}

export function EditGateway({ gatewayId }: { gatewayId: string }) {
  const details = useGateway(gatewayId, Number.POSITIVE_INFINITY);
  const parent = details.data?.gateway.name ?? 'Gateway';
  return (
    <Page title="Edit gateway" parent={[parent, link(['gateways', gatewayId])]} isNarrow>
      <Card>
        <Loaded query={details}>
          {(opened) =>
            may('gateways', opened.gateway.tenantId) ? <Fields opened={opened} /> : <NotAllowed />
          }
        </Loaded>
      </Card>
    </Page>
  );
}
