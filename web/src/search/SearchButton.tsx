// Opens the search: by click, by `/`, or by Ctrl+K, which also works inside a field.
import './search.css';
import { Search } from 'lucide-preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { PageEntry } from './pages.ts';
import { SearchDialog } from './SearchDialog.tsx';

function isShortcut({ key, ctrlKey, metaKey, target }: KeyboardEvent): boolean {
  if (ctrlKey || metaKey) return key === 'k';
  const fields = 'input, textarea, select, [contenteditable]';
  return key === '/' && !(target instanceof Element && target.closest(fields));
}

export function SearchButton({ navigation }: { navigation: readonly PageEntry[] }) {
  const [isOpen, setOpen] = useState(false);
  useLayoutEffect(() => {
    const open = (event: KeyboardEvent) => {
      if (event.defaultPrevented || !isShortcut(event)) return;
      // Leaving the view would lose what was typed into its dialog.
      if (document.querySelector('dialog[open]')) return;
      event.preventDefault();
      setOpen(true);
    };
    addEventListener('keydown', open);
    return () => removeEventListener('keydown', open);
  }, []);
  return (
    <>
      <button
        type="button"
        class="button compact search-button"
        title="Press / or Ctrl+K"
        aria-keyshortcuts="/ Control+K Meta+K"
        onClick={() => setOpen(true)}
      >
        <Search size={15} aria-hidden="true" />
        Search
      </button>
      {isOpen && <SearchDialog navigation={navigation} onClose={() => setOpen(false)} />}
    </>
  );
}
