// The search box and its results. The focus stays in the box, and the arrow keys choose a result.
import { useEffect, useState } from 'preact/hooks';
import { generation } from '../api/connection.ts';
import { go } from '../app/router.ts';
import { tenantId } from '../app/session.ts';
import { count } from '../text/format.ts';
import { Dialog, Name, Notice } from '../ui/index.ts';
import { findObjects, type Group, type Hit } from './find.ts';
import { findPages, type PageEntry } from './pages.ts';

const DELAY_MS = 150;
const TEXT_MAX = 200;

const idOf = (index: number) => `search-hit-${index}`;

/** Returns `undefined` until the answers for this very text have come. */
function useObjects(text: string): Group[] | undefined {
  const [found, setFound] = useState<{ text: string; groups: Group[] }>();
  const [tenant, round] = [tenantId.value, String(generation.value)];
  useEffect(() => {
    if (!text || !round) return;
    const abort = new AbortController();
    const timer = setTimeout(async () => {
      const groups = await findObjects(text, tenant, abort.signal);
      if (!abort.signal.aborted) setFound({ text, groups });
    }, DELAY_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text, tenant, round]);
  if (!text) return [];
  return found?.text === text ? found.groups : undefined;
}

function Results(props: { groups: Group[]; hits: Hit[]; chosen: number; onOpen: () => void }) {
  const { groups, hits, chosen, onOpen } = props;
  useEffect(() => {
    document.getElementById(idOf(chosen))?.scrollIntoView({ block: 'nearest' });
  }, [chosen]);
  return (
    <div id="search-results" class="search-results" role="listbox" aria-label="Results">
      {groups.map((group) => (
        <fieldset key={group.title} aria-label={group.title}>
          <div class="nav-title" aria-hidden="true">
            {group.title}
          </div>
          {group.hits.map((hit) => (
            <a
              key={hit.href}
              id={idOf(hits.indexOf(hit))}
              href={hit.href}
              role="option"
              tabIndex={-1}
              aria-selected={hit === hits[chosen]}
              onClick={onOpen}
            >
              <Name value={hit.name} />
              {hit.eui && <span class="mono muted">{hit.eui}</span>}
            </a>
          ))}
        </fieldset>
      ))}
    </div>
  );
}

function summary(hits: number): string {
  const where = tenantId.value ? ' in the chosen tenant' : '';
  if (hits === 0) return `Nothing was found${where}. For a tag, type its name and value: floor=2.`;
  return `${count(hits, 'result')}${where}. Choose with ↑ and ↓, and open with Enter.`;
}

export function SearchDialog(props: { navigation: readonly PageEntry[]; onClose: () => void }) {
  const { navigation, onClose } = props;
  const [typed, setTyped] = useState('');
  const [chosen, choose] = useState(0);
  // Enter can come before the answer, as it does from a barcode scanner.
  const [isEntered, setEntered] = useState(false);
  const objects = useObjects(typed.trim());
  const all = [findPages(typed.trim(), navigation), ...(objects ?? [])];
  const groups = all.filter((group) => group.hits.length > 0);
  const hits = groups.flatMap((group) => group.hits);
  const error = all.find((group) => group.error)?.error;
  const href = hits[chosen]?.href;
  useEffect(() => {
    if (!isEntered || !href) return;
    go(href);
    onClose();
  }, [isEntered, href, onClose]);
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.isComposing) return;
    if (event.key === 'Enter') setEntered(true);
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!step || hits.length === 0) return;
    event.preventDefault();
    choose((last) => (last + step + hits.length) % hits.length);
  };
  return (
    <Dialog title="Search" onClose={onClose}>
      <input
        class="input"
        type="text"
        role="combobox"
        aria-label="Search for"
        aria-autocomplete="list"
        aria-controls="search-results"
        aria-expanded={hits.length > 0}
        aria-activedescendant={href && idOf(chosen)}
        placeholder="Name, EUI, DevAddr, tag=value or page"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        maxLength={TEXT_MAX}
        value={typed}
        onKeyDown={onKeyDown}
        onInput={({ currentTarget }) => {
          setTyped(currentTarget.value);
          choose(0);
          setEntered(false);
        }}
      />
      {error && (
        <Notice tone="warning" title="Results may be missing" isAlert>
          {error}
        </Notice>
      )}
      {hits.length > 0 && <Results groups={groups} hits={hits} chosen={chosen} onOpen={onClose} />}
      <p class="muted small" role="status">
        {objects ? !error && summary(hits.length) : 'Searching…'}
      </p>
    </Dialog>
  );
}
