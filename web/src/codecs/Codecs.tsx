// The list of codecs, and one codec.
import { SlidersHorizontal } from 'lucide-preact';
import { link } from '../app/router.ts';
import { useProfile } from '../manage/queries.ts';
import { Button, Loaded, Page, Tabs, tabsOf } from '../ui/index.ts';
import { CodecEditor } from './CodecEditor.tsx';
import { CodecTable } from './CodecTable.tsx';
import { DraftList, UnsavableDraft } from './Unsaved.tsx';
import { UploadVendors } from './UploadVendors.tsx';
import { Vendors } from './Vendors.tsx';

const TABS = [
  ['', 'All profiles'],
  ['vendors', 'Vendors'],
] as const;

export function CodecList() {
  const { tab, tabs } = tabsOf(TABS, (name) => link(['codecs'], { tab: name }));
  return (
    <Page
      title="Codecs"
      subtitle="A codec turns a device’s bytes into values."
      actions={<UploadVendors />}
    >
      <DraftList />
      <Tabs tabs={tabs} />
      {tab === 'vendors' ? <Vendors /> : <CodecTable />}
    </Page>
  );
}

export function CodecPage({ id }: { id: string }) {
  const query = useProfile(id);
  return (
    <Page
      title={query.data?.deviceProfile.name ?? 'Codec'}
      parent={['Codecs', link(['codecs'])]}
      actions={
        query.data && (
          <Button icon={SlidersHorizontal} href={link(['profiles', id])}>
            Device profile
          </Button>
        )
      }
    >
      <Loaded query={query}>{(details) => <CodecEditor details={details} />}</Loaded>
      {query.error && !query.data && <UnsavableDraft id={id} />}
    </Page>
  );
}
