// How a page gets into the shared console: as a station, or with the login of a person. Both are cookies that the page cannot read.
import { signal } from '@preact/signals'
import type { Admission } from './model'

// The plugin serves the page without TLS.
export const shared = location.protocol === 'https:'

const noAnswer = 'The console does not answer. This page keeps trying.'

// admission is the last answer of the console, and unavailable explains a missing connection.
export const admission = signal<Admission | null>(null)
export const unavailable = signal(noAnswer)
// enrolmentProblem is the reason if the link of a station did not work.
export const enrolmentProblem = signal('')

const logins = new BroadcastChannel('login')
export const onLogin = (call: () => void) => logins.addEventListener('message', call)

// The window of a login has done its work.
if (location.hash === '#close') {
  logins.postMessage(null)
  history.replaceState(null, '', '/')
  close()
}

// A page that has left for a login returns to its place.
const formerPlace = sessionStorage.getItem('place')
sessionStorage.removeItem('place')
if (formerPlace) history.replaceState(null, '', `/${formerPlace}`)

const linkPrefix = '#station='
let stationToken = location.hash.startsWith(linkPrefix) ? location.hash.slice(linkPrefix.length) : ''
if (stationToken) history.replaceState(null, '', '/')
// If the console is already open, the link only changes the address.
addEventListener('hashchange', event => {
  if (!location.hash.startsWith(linkPrefix)) return
  event.stopImmediatePropagation()
  location.reload()
})

async function ask(request: RequestInit = {}) {
  const response = await fetch('/account', { ...request, signal: AbortSignal.timeout(15_000) })
  return { answer: (await response.json()) as Admission, decided: response.ok }
}

// admit returns whether the page may connect.
export async function admit(): Promise<'yes' | 'no' | 'unknown'> {
  try {
    if (stationToken) {
      enrolmentProblem.value = (await ask({ method: 'POST', body: stationToken })).answer.refusal ?? ''
      stationToken = ''
    }
    const { answer, decided } = await ask()
    if (admission.value && admission.value.version !== answer.version) location.reload()
    admission.value = answer
    unavailable.value = decided ? noAnswer : answer.refusal!
    return !decided ? 'unknown' : answer.refusal ? 'no' : 'yes'
  } catch {
    unavailable.value = noAnswer
    return 'unknown'
  }
}

// logInBeside opens the login in a window. So the plant stays on the screen, also while the provider is down.
export const logInBeside = () => open('/login?window', 'login', 'popup,width=480,height=680')

export function logInHere() {
  sessionStorage.setItem('place', location.hash)
  location.href = '/login'
}
