// A certified OpenID provider for the tests of the shared console. Anyone can log in under any name. It prints its issuer.
//
//   node provider.mjs HOST CERTIFICATE KEY
//
// Names that begin with "short" get tokens of 30 s, those with "many" are in 500 groups, and those with "earlier" have authenticated an
// hour ago. All others are in the group /operators.
//
// It has the sessions of Keycloak. A browser with a session gets the form of that user, with the link "Restart login", which ends the
// session. Any other user is refused. Revoking a refresh token also ends its session.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { text } from 'node:stream/consumers'
import Provider from 'oidc-provider'

const [host, certificate, key] = process.argv.slice(2)
const server = createServer({ cert: readFileSync(certificate), key: readFileSync(key) }).listen(0, host)
await once(server, 'listening')
const issuer = `https://${host}:${server.address().port}`

const hour = 3600
const ended = new Set()
const refreshes = new Map()
const provider = new Provider(issuer, {
  clients: ['console', 'unknown-to-the-cluster'].map(id => ({
    client_id: id,
    client_secret: 'secret',
    require_auth_time: true,
    redirect_uris: ['https://console.invalid/callback'],
    grant_types: ['authorization_code', 'refresh_token'],
  })),
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  cookies: { keys: ['test'] },
  features: { devInteractions: { enabled: false }, revocation: { enabled: true } },
  pkce: { required: () => true },
  claims: { openid: ['sub'], profile: ['groups'], email: ['email'] },
  conformIdTokenClaims: false,
  issueRefreshToken: () => true,
  // A second use of a refresh token ends its session.
  rotateRefreshToken: true,
  ttl: {
    IdToken: (_, token) => (token.available.sub.startsWith('short') ? 30 : hour),
    ...Object.fromEntries(['AccessToken', 'RefreshToken', 'Grant', 'Session', 'Interaction'].map(kind => [kind, hour])),
  },
  findAccount(_, name) {
    const groups = name.startsWith('many') ? Array.from({ length: 500 }, (_, i) => `a-department-of-the-plant-${i}`) : ['/operators']
    return ended.has(name) ? undefined : { accountId: name, claims: () => ({ sub: name, groups }) }
  },
  async loadExistingGrant({ oidc }) {
    const grant = new provider.Grant({ clientId: oidc.client.clientId, accountId: oidc.session.accountId })
    grant.addOIDCScope('openid profile email')
    await grant.save()
    return grant
  },
})
// Each test has a console on another port.
provider.Client.prototype.redirectUriAllowed = address => new URL(address).pathname === '/callback'
provider.on('grant.success', ({ oidc }) => {
  const name = oidc.account.accountId
  if (oidc.params.grant_type === 'refresh_token') refreshes.set(name, (refreshes.get(name) ?? 0) + 1)
})
const endSession = async uid => (await provider.Session.findByUid(uid))?.destroy()
provider.use(async (context, next) => {
  await next()
  const revoked = context.oidc?.route === 'revocation' && context.oidc.entities.RefreshToken
  if (revoked) await endSession(revoked.sessionUid)
})

const form = '<form method="post"><label>Name <input name="name"></label></form>'
const formOf = (user, id) => `<p>Please re-authenticate to continue: ${user}</p><a href="/interaction/${id}/restart">Restart login</a>`
const protocol = provider.callback()
server.on('request', async (request, response) => {
  const [, area, name, action] = request.url.split('/')
  if (area === 'refreshes') return response.end(String(refreshes.get(name) ?? 0))
  if (area === 'end') return response.end(String(ended.add(name).size))
  if (area !== 'interaction') return protocol(request, response)
  const { session, params } = await provider.interactionDetails(request, response)
  const show = body => response.setHeader('Content-Type', 'text/html').end(`<!doctype html><title>Provider</title>${body}`)
  if (action === 'restart') {
    await endSession(session.uid)
    return response.writeHead(303, { Location: `/auth?${new URLSearchParams(params)}` }).end()
  }
  if (request.method === 'GET') return show(session ? formOf(session.accountId, name) : form)
  const accountId = new URLSearchParams(await text(request)).get('name')
  if (session && session.accountId !== accountId) return show(`You are already authenticated as different user '${session.accountId}'`)
  const ts = Math.floor(Date.now() / 1000) - (accountId.startsWith('earlier') ? hour : 0)
  await provider.interactionFinished(request, response, { login: { accountId, ts } })
})
console.log(`issuer ${issuer}`)
// The test has ended.
process.stdin.on('end', () => process.exit()).resume()
