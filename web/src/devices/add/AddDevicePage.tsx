// Adds a device, and then shows its join and its first uplink as they arrive.
import { Lock, Plus, Upload } from 'lucide-preact';
import { link, queryParam, setQuery } from '../../app/router.ts';
import { mayChangeDevices } from '../../app/session.ts';
import { parseHex } from '../../text/hex.ts';
import { Button, Card, Empty, Page } from '../../ui/index.ts';
import { AddDeviceForm } from './AddDeviceForm.tsx';
import { Arrival } from './Arrival.tsx';

function Content() {
  const added = parseHex(queryParam('added'), 8);
  const [devEui, joinEui] = [queryParam('devEui'), queryParam('joinEui')];
  const applicationId = queryParam('applicationId');
  if (added) {
    return (
      <>
        <Arrival devEui={added} />
        <div class="row">
          <Button kind="primary" href={link(['devices', added])}>
            Open the device
          </Button>
          <Button icon={Plus} href={link(['devices', 'new'], { applicationId })}>
            Add another
          </Button>
        </div>
      </>
    );
  }
  if (!mayChangeDevices())
    return <Empty icon={Lock} title="Only a device administrator may add one" />;
  return (
    <AddDeviceForm
      key={`${devEui} ${joinEui}`}
      devEui={devEui}
      joinEui={joinEui}
      applicationId={applicationId}
      hasFocus
      onAdded={(eui) => setQuery({ added: eui, devEui: undefined, joinEui: undefined })}
    />
  );
}

export function AddDevicePage() {
  const many = mayChangeDevices() && (
    <Button icon={Upload} href={link(['devices', 'import'])}>
      Import a file
    </Button>
  );
  return (
    <Page title="Add a device" parent={['Devices', link(['devices'])]} actions={many} isNarrow>
      <Card>
        <Content />
      </Card>
    </Page>
  );
}
