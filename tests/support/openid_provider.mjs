// An OpenID provider on loopback. Its built-in login page accepts every user. Prints its address when it is ready.
// The argument is the address of the page that may use it. The user eve belongs to the customer acme.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import Provider from 'oidc-provider';

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const issuer = `http://127.0.0.1:${server.address().port}`;
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const [page = 'https://app.example/'] = process.argv.slice(2);
const workspaces = { eve: { acme: 'editor' } };
const provider = new Provider(issuer, {
  clients: [{ client_id: 'editor', token_endpoint_auth_method: 'none', redirect_uris: [page] }],
  clientBasedCORS: (_, origin) => origin === new URL(page).origin,
  jwks: { keys: [privateKey.export({ format: 'jwk' })] },
  claims: { openid: ['sub'], profile: ['name', 'admin', 'workspaces'] },
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, name: `${sub} 王`, admin: true, workspaces: workspaces[sub] }),
  }),
  features: {
    resourceIndicators: {
      defaultResource: () => 'https://sharelite.example',
      useGrantedResource: () => true,
      getResourceServerInfo: () => ({ scope: 'projects', audience: 'sharelite', accessTokenFormat: 'jwt' }),
    },
  },
});
server.on('request', provider.callback());
console.log(`ready ${issuer}`);
