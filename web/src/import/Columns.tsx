// Shows what each column of a file was taken for, and lets the user say otherwise.
import type { Schema } from '../api/client.ts';
import { Badge, Card, Name, type Options, Select, Table } from '../ui/index.ts';
import type { Choices, Report } from './upload.ts';

type Column = Schema<'FileColumn'>;

const FIELDS: Options = [
  ['none', 'Not used'],
  ['dev_eui', 'DevEUI'],
  ['join_eui', 'JoinEUI (AppEUI)'],
  ['app_key', 'AppKey'],
  ['nwk_key', 'NwkKey'],
  ['gen_app_key', 'GenAppKey'],
  ['name', 'Name'],
  ['serial_number', 'Serial number (names a new device)'],
  ['description', 'Description'],
  ['application', 'Application'],
  ['device_profile', 'Device profile'],
  ['region', 'Region or frequency plan'],
  ['lorawan_version', 'LoRaWAN version'],
  ['dev_addr', 'DevAddr'],
  ['nwk_s_key', 'NwkSKey'],
  ['app_s_key', 'AppSKey'],
  ['f_cnt_up', 'Next uplink counter'],
  ['f_cnt_down', 'Next downlink counter'],
];

function optionsOf({ name, field }: Column): Options {
  const own = field.startsWith('tag.') ? field : `tag.${name}`;
  const options = [...FIELDS, [own, `Tag “${own.slice(4)}”`] as const];
  return options.some(([value]) => value === field) ? options : [...options, [field, field]];
}

interface Props {
  report: Report;
  choices: Choices;
  onChange: (changes: Partial<Choices>) => void;
}

export function Columns({ report, choices, onChange }: Props) {
  const chosen = new Map(choices.columns);
  const assign = (name: string, field: string) => {
    // A field has one column, so the column that was given it before gives it up.
    const others = choices.columns
      .filter(([other]) => other !== name)
      .map(([other, had]) => [other, had === field ? 'none' : had] as const);
    onChange({ columns: [...others, [name, field]] });
  };
  const sheets = report.sheets.map((name) => [name, `Sheet “${name}”`] as const);
  const sheet = choices.sheet || report.sheet;
  const chooseSheet = sheets.length > 1 && (
    <Select
      label="Sheet"
      options={sheet ? sheets : [['', 'Choose a sheet…'], ...sheets]}
      value={sheet}
      onChange={(name) => onChange({ sheet: name, columns: [] })}
    />
  );
  if (report.columns.length === 0 && !chooseSheet) return null;
  const takenFor = (column: Column) => (
    <span class="row">
      <Select
        label={`Column ${column.name}`}
        options={optionsOf(column)}
        value={chosen.get(column.name) ?? column.field}
        onChange={(field) => assign(column.name, field)}
      />
      {column.isGuessed && <Badge tone="warning">Guessed</Badge>}
    </span>
  );
  const values = (column: Column) => (
    <span class="row tight">
      {[...new Set(column.firstValues)].map((value) => (
        <bdi key={value} class="tag muted">
          {value}
        </bdi>
      ))}
    </span>
  );
  return (
    <Card title="Columns" actions={chooseSheet} isFlush>
      <Table
        label="Columns of the file"
        rows={report.columns}
        rowKey={(column) => column.name}
        empty={<p class="card-body muted">The columns show once a sheet is chosen.</p>}
        columns={[
          { title: 'In the file', cell: (column) => <Name value={column.name} /> },
          { title: 'First values', cell: values },
          { title: 'Taken for', cell: takenFor },
        ]}
      />
    </Card>
  );
}
