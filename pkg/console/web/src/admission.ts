// How a page gets into the shared console: as a station, or with the login of a person. Both are cookies that the page cannot read.
import { signal } from '@preact/signals'
import type { Admission } from './model'

// The plugin serves the page without TLS.
export const shared = location.protocol === 'https:'

// admissionTimeout is how long the console may take to admit a page. It asks the cluster, which may be slow.
export const admissionTimeout = 40_000

const noResponse = 'The console does not respond. This page keeps trying.'

// admission is the last response of the console, and unavailable explains a missing connection.
export const admission = signal<Admission | null>(null)
export const unavailable = signal(noResponse)

const logins = new BroadcastChannel('login')
export const onLogin = (call: () => void) => logins.addEventListener('message', call)

// The window of a login has done its work.
if (location.hash === '#close') {
  logins.postMessage(null)
  history.replaceState(null, '', '/')
  close()
}

// A page that has left for a login returns to its place.
const previousPlace = sessionStorage.getItem('place')
sessionStorage.removeItem('place')
if (previousPlace) history.replaceState(null, '', `/${previousPlace}`)

const linkPrefix = '#station='
const stationToken = location.hash.startsWith(linkPrefix) ? location.hash.slice(linkPrefix.length) : ''
if (stationToken) history.replaceState(null, '', '/')
// If the console is already open, the link only changes the address.
addEventListener('hashchange', event => {
  if (!location.hash.startsWith(linkPrefix)) return
  event.stopImmediatePropagation()
  location.reload()
})

// offeredStation is the station of the link that has opened the page, as SITE/NAME.
export const offeredStation = signal(stationToken && nameOf(stationToken))

function nameOf(token: string) {
  try {
    const { sub } = JSON.parse(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')))
    return (sub as string).replace('system:serviceaccount:', '').replace(':station-', '/')
  } catch {
    return 'of an incomplete link'
  }
}

// enrol makes this browser the offered station, and returns the reason if that fails.
export async function enrol() {
  const refusal = await ask(admissionTimeout, { method: 'POST', body: stationToken }).then(
    ({ answer }) => answer.refusal,
    () => 'The console does not respond. Try again.',
  )
  if (!refusal) location.reload()
  return refusal ?? ''
}

async function ask(patience: number, request: RequestInit = {}) {
  const response = await fetch('/account', { ...request, signal: AbortSignal.timeout(patience) })
  return { answer: (await response.json()) as Admission, decided: response.ok }
}

// admit returns whether the page may connect.
export async function admit(): Promise<'yes' | 'no' | 'unknown'> {
  try {
    // A node that has lost its power must not delay the next attempt. That one is quicker on a slow cluster too.
    const { answer, decided } = await ask(15_000)
    if (admission.value && admission.value.version !== answer.version) location.reload()
    // A station must not leave for a login because the cluster is away.
    admission.value = decided ? answer : { ...answer, refusal: undefined }
    unavailable.value = decided ? 'Connecting.' : answer.refusal!
    return !decided ? 'unknown' : answer.refusal ? 'no' : 'yes'
  } catch {
    unavailable.value = noResponse
    return 'unknown'
  }
}

// loginTimeout is the time after which an unfinished login is closed. In a kiosk, its window may cover the plant and have no buttons.
const loginTimeout = 120_000
let closing: ReturnType<typeof setTimeout> | undefined

// logInBeside opens the login in a window. So the plant stays on the screen, also while the provider is down.
export function logInBeside() {
  const login = open('/login?window', 'login', 'popup,width=480,height=680')
  clearTimeout(closing)
  closing = setTimeout(() => login?.close(), loginTimeout)
}

export function logInHere() {
  sessionStorage.setItem('place', location.hash)
  location.href = '/login'
}
