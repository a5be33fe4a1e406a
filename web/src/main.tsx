// Starts the page.
import './styles/index.css';
import { render } from 'preact';
import { watchConnection } from './api/connection.ts';
import { App } from './app/App.tsx';
import { guardTextDirection } from './app/direction.ts';
import { loadSession } from './app/session.ts';
import { applyTheme } from './app/theme.ts';

applyTheme();
guardTextDirection();
watchConnection();
void loadSession();
render(<App />, document.body.appendChild(document.createElement('div')));
