// The web hook that gets the audit log.
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { Fold, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { number, sentence } from '../text/format.ts';
import {
  Button,
  Card,
  ConfirmDialog,
  Dialog,
  Facts,
  Form,
  Loaded,
  Name,
  Notice,
  TagsField,
  TextField,
  useValues,
} from '../ui/index.ts';

const ROUTE = '/api/v1/audit/target';

function EditTarget({ target, onClose }: { target: Schema<'AuditTarget'>; onClose: () => void }) {
  const { values, bind } = useValues(target);
  const header = Object.keys(values.headers).map((name) => `${name}=VALUE`);
  const options = {
    header,
    'signing-secret': values.signingSecret !== '',
    'target-ca': values.caCertificate && 'ca.pem',
  };
  return (
    <Dialog title="The target of the audit log" onClose={onClose}>
      <Form
        submit="Save"
        command={tern('audit target', [values.url || 'URL'], options)}
        onSubmit={() => call(api.PUT(ROUTE, { body: values })).then(onClose)}
        onCancel={onClose}
      >
        <TextField
          label="URL"
          hint="It gets new records as JSON arrays, by POST."
          isCode
          isRequired
          {...bind('url')}
        />
        <Fold title="Headers, signature and certificate">
          <TagsField label="Headers" {...bind('headers')} />
          <TextField label="Signing secret" type="password" {...bind('signingSecret')} />
          <TextField
            label="Authorities to trust (PEM)"
            isCode
            rows={3}
            {...bind('caCertificate')}
          />
        </Fold>
      </Form>
    </Dialog>
  );
}

function RemoveTarget({ onClose }: { onClose: () => void }) {
  return (
    <ConfirmDialog
      title="Remove the target?"
      confirm="Remove target"
      command={tern('audit target', [], { off: true })}
      onConfirm={() => call(api.DELETE(ROUTE))}
      onClose={onClose}
    >
      <p>It gets no further records, and none of those that wait. The log itself keeps them.</p>
    </ConfirmDialog>
  );
}

export function AuditTarget() {
  const [dialog, open] = useDialog();
  const query = useQuery((signal) => api.GET(ROUTE, { signal }), []);
  const target = query.data?.target;
  const actions = target && (
    <>
      <Button
        isSmall
        onClick={() => open((close) => <EditTarget target={target} onClose={close} />)}
      >
        {target.url ? 'Edit target' : 'Add target'}
      </Button>
      {target.url && (
        <Button isSmall onClick={() => open((close) => <RemoveTarget onClose={close} />)}>
          Remove target
        </Button>
      )}
    </>
  );
  return (
    <Card title="Delivery" actions={actions}>
      <Loaded query={query}>
        {({ target: { url }, waiting, missed, error }) =>
          url ? (
            <div class="stack">
              {error && <Notice tone="bad">{sentence(error)}</Notice>}
              <Facts
                facts={[
                  ['Target', <Name key="url" value={url} />],
                  ['Records that wait', number(waiting)],
                  ['Records that it has missed', missed > 0 && number(missed)],
                ]}
              />
            </div>
          ) : (
            <p>A web hook can get a copy of every record, for a SIEM or an archive.</p>
          )
        }
      </Loaded>
      {dialog}
    </Card>
  );
}
