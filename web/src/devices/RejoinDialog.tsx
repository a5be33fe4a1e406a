// The dialog that asks a device to rejoin. Source: LoRaWAN 1.1 §5.13 (ForceRejoinReq).
import { api, call } from '../api/client.ts';
import { tern } from '../text/command.ts';
import { timeSpan } from '../text/format.ts';
import {
  CheckField,
  ConfirmDialog,
  IndexField,
  NumberField,
  toast,
  useValues,
} from '../ui/index.ts';

interface Props {
  devEui: string;
  /** The data rate of the last uplink. */
  lastDr: number;
  onClose: () => void;
}

export function RejoinDialog({ devEui, lastDr, onClose }: Props) {
  const { values, bind } = useValues({ resetsRadio: false, dr: lastDr, period: 0, maxRetries: 2 });
  const { dr, period, maxRetries } = values;
  const rejoinType = values.resetsRadio ? 0 : 2;
  const ask = async () => {
    const body = { rejoinType, dr, period, maxRetries };
    await call(api.POST('/api/v1/devices/{devEui}/rejoin', { params: { path: { devEui } }, body }));
    toast('The request goes with the next downlink');
  };
  return (
    <ConfirmDialog
      title="Force a rejoin"
      confirm="Ask to rejoin"
      isDangerous={false}
      command={tern('device rejoin', [devEui], {
        type: rejoinType,
        dr,
        period,
        retries: maxRetries,
      })}
      onConfirm={ask}
      onClose={onClose}
    >
      <p>The device gets new session keys. Its present session goes on until it uses them.</p>
      <CheckField
        label="Also reset its radio settings"
        hint="A rejoin of type 0. Otherwise it is of type 2."
        {...bind('resetsRadio')}
      />
      <div class="field-row">
        <NumberField label="Data rate" min={0} max={15} {...bind('dr')} />
        <NumberField label="Retries" min={0} max={7} {...bind('maxRetries')} />
      </div>
      <IndexField
        label="Time between attempts"
        max={7}
        text={(n) => timeSpan(32 * 2 ** n)}
        {...bind('period')}
      />
    </ConfirmDialog>
  );
}
