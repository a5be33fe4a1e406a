// Starts the page.
import './styles/index.css';
import { render } from 'preact';
import { watchConnection } from './api/connection.ts';
import { App } from './app/App.tsx';
import { loadSession } from './app/session.ts';
import { applyTheme } from './app/theme.ts';

applyTheme();
watchConnection();
void loadSession();
render(<App />, document.body.appendChild(document.createElement('div')));
