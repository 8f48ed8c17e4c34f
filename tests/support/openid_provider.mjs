// An OpenID provider on loopback. Its built-in login page accepts every user. Prints its address when it is ready.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import Provider from 'oidc-provider';

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const issuer = `http://127.0.0.1:${server.address().port}`;
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const provider = new Provider(issuer, {
  clients: [{ client_id: 'editor', token_endpoint_auth_method: 'none', redirect_uris: ['https://app.example/'] }],
  jwks: { keys: [privateKey.export({ format: 'jwk' })] },
  claims: { openid: ['sub'], profile: ['name', 'admin'] },
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, name: `${sub} 王`, admin: true }) }),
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
