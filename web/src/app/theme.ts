// Light or dark: as the system has it, unless the user has chosen the other.
import { computed, effect, signal } from '@preact/signals';

const KEY = 'tern.theme';
const system = matchMedia('(prefers-color-scheme: dark)');
const isSystemDark = signal(system.matches);
const chosen = signal(localStorage.getItem(KEY));

export const isDark = computed(() => (chosen.value ? chosen.value === 'dark' : isSystemDark.value));

export function toggleTheme(): void {
  const wantsDark = !isDark.value;
  const theme = wantsDark ? 'dark' : 'light';
  chosen.value = wantsDark === isSystemDark.value ? null : theme;
  if (chosen.value) localStorage.setItem(KEY, theme);
  else localStorage.removeItem(KEY);
}

export function applyTheme(): void {
  system.addEventListener('change', () => {
    isSystemDark.value = system.matches;
  });
  effect(() => {
    document.documentElement.dataset.theme = isDark.value ? 'dark' : 'light';
  });
}
