// The page exchanges the token of the link for a secret. It keeps the secret in localStorage, for reloads and new tabs.
// Unlike a cookie, localStorage belongs to one port, and the browser never sends it.
import type { Login } from './model'

let token = new URLSearchParams(location.search).get('token')
if (token) history.replaceState(null, '', `/${location.hash}`)

// login returns the first message of a connection.
export const login = (): Login => ({ token: token ?? undefined, secret: localStorage.getItem('secret') ?? undefined })

// loggedIn keeps the response to the login.
export function loggedIn(response: Login) {
  token = null
  localStorage.setItem('secret', response.secret!)
}
