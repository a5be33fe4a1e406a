// The components that all views are made of.
export { Button, type Icon } from './Button.tsx';
export { Chart } from './Chart.tsx';
export { Choice } from './Choice.tsx';
export { Code, Command, CopyButton, Secret } from './Copy.tsx';
export { ConfirmDialog, Dialog } from './Dialog.tsx';
export { type Edit, EditForm, useEdit } from './EditConflict.tsx';
export { Form, useValues } from './Form.tsx';
export { Badge, Empty, Loaded, Meter, Notice, type Tone } from './feedback.tsx';
export {
  CheckField,
  FileField,
  IndexField,
  NumberField,
  type Options,
  SearchBox,
  Select,
  SelectField,
  TagsField,
  TextField,
} from './fields.tsx';
export { digits, keyFact, Reveal } from './keys.tsx';
export { Card, Facts, Page, Stat, Tabs, tabsOf } from './layout.tsx';
export { ApplicationField, ProfileField, TenantField } from './pickers.tsx';
export type { Colour, Series } from './plot.ts';
export { type Column, Pager, pageQuery, Table } from './Table.tsx';
export { Toasts, toast } from './Toasts.tsx';
export { Ago, Hex, Name, Tags } from './values.tsx';
