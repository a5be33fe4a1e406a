// The fields for the connection to a join server or to a roaming partner.
import { NumberField, TagsField, TextField, type useValues } from '../ui/index.ts';
import { Fold } from './parts.tsx';

interface Connection {
  callsPerSecond: number;
  headers: Record<string, string>;
  caCertificate: string;
  clientCertificate: string;
  clientKey: string;
}

export const NO_CREDENTIALS = {
  headers: {},
  caCertificate: '',
  clientCertificate: '',
  clientKey: '',
};

/** The end of a secret's hint. */
export const keptHint = (isStored: boolean) => (isStored ? ' An empty value is kept.' : '');

interface Props {
  bind: ReturnType<typeof useValues<Connection>>['bind'];
  isStored: boolean;
}

export function BackendFields({ bind, isStored }: Props) {
  const kept = keptHint(isStored);
  return (
    <>
      <TagsField label="Headers" hint={`Like Authorization.${kept}`} {...bind('headers')} />
      <Fold title="Certificates and limit">
        <TextField label="CA certificate" rows={3} isCode {...bind('caCertificate')} />
        <TextField label="Client certificate" rows={3} isCode {...bind('clientCertificate')} />
        <TextField label="Client key" hint={kept} rows={3} isCode {...bind('clientKey')} />
        <NumberField
          label="Calls a second, for each node"
          min={1}
          max={500}
          {...bind('callsPerSecond')}
        />
      </Fold>
    </>
  );
}
