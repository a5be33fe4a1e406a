// The dialogs that add and edit an application.
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { go, link } from '../app/router.ts';
import { curl } from '../text/command.ts';
import {
  Dialog,
  EditForm,
  Form,
  TagsField,
  TenantField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import { asOperand, commandOf, option, tagOptions } from './commands.ts';
import { tenantName } from './parts.tsx';

type Fields = Omit<Schema<'Application'>, 'id' | 'thresholds'>;

const BLANK: Fields = { name: '', description: '', tenantId: '', tags: {} };
const SPELLINGS = { description: option('description'), tags: tagOptions };

function ApplicationFields({ bind }: Pick<ReturnType<typeof useValues<Fields>>, 'bind'>) {
  return (
    <>
      <TextField label="Name" isRequired {...bind('name')} />
      <TextField label="Description" rows={2} {...bind('description')} />
      <TagsField label="Tags" hint="Every event of its devices carries them." {...bind('tags')} />
    </>
  );
}

export function AddApplication({ onClose }: { onClose: () => void }) {
  const { values, bind } = useValues(BLANK);
  const body = { application: values };
  const command = commandOf({
    command: 'application add',
    operands: [values.name || 'NAME'],
    from: BLANK,
    to: values,
    spellings: { ...SPELLINGS, name: asOperand, tenantId: (id) => ({ tenant: tenantName(id) }) },
    fallback: curl(root, 'POST', '/api/applications', { body }),
  });
  const add = async () => {
    const { id } = await call(api.POST('/api/applications', { body }));
    go(link(['applications', id]));
  };
  return (
    <Dialog title="Add an application" onClose={onClose}>
      <Form submit="Add application" command={command} onSubmit={add} onCancel={onClose}>
        <TenantField right="devices" {...bind('tenantId')} />
        <ApplicationFields bind={bind} />
      </Form>
    </Dialog>
  );
}

type Details = Schema<'ApplicationDetails'>;

/** The server keeps the thresholds if they are left out. */
function versionOf({ application: { thresholds: _, ...value }, updatedAt }: Details) {
  return { value, updatedAt };
}

export function EditApplication({ details, onClose }: { details: Details; onClose: () => void }) {
  const path = { id: details.application.id };
  const edit = useEdit<Fields>({
    opened: versionOf(details),
    read: () => call(api.GET('/api/applications/{id}', { params: { path } })).then(versionOf),
    write: (application, query) =>
      call(api.PUT('/api/applications/{id}', { params: { path, query }, body: { application } })),
  });
  // The command has the id, because two tenants can use the same name.
  const command = commandOf({
    command: 'application update',
    operands: [path.id],
    from: edit.base,
    to: edit.values,
    spellings: { ...SPELLINGS, name: option('rename') },
    fallback: curl(root, 'PUT', '/api/applications/{id}', {
      path,
      body: { application: edit.values },
    }),
  });
  const saved = () => {
    toast('The application is saved.');
    onClose();
  };
  return (
    <Dialog title="Edit the application" onClose={onClose}>
      <EditForm edit={edit} command={command} onSaved={saved} onCancel={onClose}>
        <ApplicationFields bind={edit.bind} />
      </EditForm>
    </Dialog>
  );
}
