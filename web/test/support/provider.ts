// An OpenID provider on loopback: npm's `oidc-provider`, with a login form that asks for a name.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import Provider from 'oidc-provider';

export const CLIENT = { clientId: 'tern', clientSecret: 'a secret with + and %' };

/** What a provider says of a person, beside `sub`. */
export type Claims = Record<string, unknown>;

const CLAIMS = [
  'email',
  'email_verified',
  'preferred_username',
  'groups',
  'roles',
  'hd',
  'xms_edov',
  'realm_access',
  'tid',
];

function newKey() {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  return { ...privateKey.export({ format: 'jwk' }), kid: randomUUID() };
}

export class IdentityProvider {
  /** The people who can log in, by `sub`. */
  readonly accounts = new Map<string, Claims>();
  /** Further claims of a person, which the ID token lacks. */
  readonly userinfo = new Map<string, Claims>();
  /** While this is set, every request gets status 503. */
  isDown = false;
  /** The status with which the userinfo endpoint fails, if it does. */
  userinfoFailure: number | undefined;
  readonly issuer: string;
  private readonly server: Server;
  private readonly redirectUri: string;
  private provider: Provider;

  private constructor(server: Server, redirectUri: string) {
    this.server = server;
    this.redirectUri = redirectUri;
    this.issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    this.provider = this.withNewKey();
    server.on('request', (request, response) => {
      const isLogin = request.url?.startsWith('/interaction/');
      const failure = request.url === '/me' ? this.userinfoFailure : undefined;
      if (this.isDown || failure) response.writeHead(failure ?? 503).end();
      else if (isLogin) void this.interact(request, response);
      else void this.provider.callback()(request, response);
    });
  }

  static async start(redirectUri: string): Promise<IdentityProvider> {
    const server = createServer().listen(0, '127.0.0.1').unref();
    await once(server, 'listening');
    return new IdentityProvider(server, redirectUri);
  }

  rotateKeys(): void {
    this.provider = this.withNewKey();
  }

  stop(): void {
    this.server.closeAllConnections();
    this.server.close();
  }

  private async interact(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const accountId = new URL(request.url ?? '', this.issuer).searchParams.get('sub');
    if (!accountId) {
      const form = '<form><input name="sub" aria-label="Account"><button>Go on</button></form>';
      response.writeHead(200, { 'content-type': 'text/html' }).end(form);
      return;
    }
    const grant = new this.provider.Grant({ accountId, clientId: CLIENT.clientId });
    grant.addOIDCScope('openid email profile');
    const result = { login: { accountId }, consent: { grantId: await grant.save() } };
    await this.provider.interactionFinished(request, response, result);
  }

  private withNewKey() {
    const { clientId, clientSecret } = CLIENT;
    return new Provider(this.issuer, {
      clients: [
        { client_id: clientId, client_secret: clientSecret, redirect_uris: [this.redirectUri] },
      ],
      jwks: { keys: [newKey()] },
      cookies: { keys: [randomUUID()] },
      claims: { email: [], profile: CLAIMS },
      // Keycloak, Entra ID and Google all put these claims into the ID token.
      conformIdTokenClaims: false,
      ttl: { AccessToken: 60, Grant: 600, IdToken: 60, Interaction: 600, Session: 600 },
      findAccount: (_, sub) => ({
        accountId: sub,
        claims: (use) => ({
          ...this.accounts.get(sub),
          ...(use === 'userinfo' ? this.userinfo.get(sub) : {}),
          sub,
        }),
      }),
      features: { devInteractions: { enabled: false } },
    });
  }
}
