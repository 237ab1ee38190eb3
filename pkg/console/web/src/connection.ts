// The connection to the console. It keeps what the console sent, and knows whether that is current.
import { batch, computed, signal, type Signal } from '@preact/signals'
import { admissionTimeout, admit, onLogin, shared, unavailable } from './admission'
import { loggedIn, login } from './login'
import type { Action, Frame, Place, Reply, Request, Update } from './model'

// silenceTimeout is the time without a message after which the page counts as disconnected. The console sends something each second.
const silenceTimeout = 3000
// deadTimeout is the time without a message after which the page connects again. A node that loses power closes no connection.
const deadTimeout = 10_000
// touchEvery is the shortest time between two reports that a person uses the page.
const touchEvery = 2000
// policyViolation is the code with which the plugin closes the connection after a wrong login.
const policyViolation = 1008

export const frame = signal<Frame | null>(null)
export const head = signal<unknown>(null)
export const order = signal<string[]>([])
export const shown = signal<Place | null>(null)
export const now = signal(Date.now())
export const delay = signal(0)
export const refused = signal(false)
// refusal is the reason why the console does not show the requested cluster.
export const refusal = signal('')

const rows = new Map<string, Signal<unknown>>()
const lastMessageAt = signal(0)
const connected = signal(false)

export const row = <T>(key: string) => rows.get(key) as Signal<T> | undefined

// outage has the time since when the values on the page may be old, or null.
export const outage = computed(() => {
  if (refused.value)
    return {
      since: lastMessageAt.value,
      message: 'The link works only once. End the console with Ctrl-C, run kubectl fieldplane console again, and open the new link.',
    }
  if (!connected.value || now.value - lastMessageAt.value > silenceTimeout)
    return {
      since: lastMessageAt.value,
      message: shared ? unavailable.value : 'kubectl fieldplane console does not respond. Check whether it still runs.',
    }
  return frame.value?.outage ?? null
})

// away is true during an outage. Unlike outage, it changes only at its beginning and its end.
export const away = computed(() => outage.value !== null)

// cluster is in the address, because another cluster is another page.
const cluster = new URLSearchParams(location.search).get('cluster') ?? undefined

let socket: WebSocket | undefined
let place: Place = { site: '', view: 'plant' }
let visibleUnits: string[] = []
let lastActionID = 0
// uptime is the console's clock at its last heartbeat. Each action returns it, so that the console recognizes a late one.
let uptime = 0
const awaited = new Map<number, (reply: Reply) => void>()

function send(message: Request) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message))
}

function apply(update: Update) {
  if (update.beat !== undefined) delay.value = update.beat
  if (update.frame) frame.value = update.frame
  if (update.place) {
    // The rows stay until the new order comes, with the same message: components may follow their signals.
    head.value = null
    // On a slow link, the user may have left that place already.
    shown.value = update.place.number === place.number ? update.place : null
  }
  if (update.head !== undefined) head.value = update.head
  for (const [key, value] of Object.entries(update.rows ?? {})) {
    const known = rows.get(key)
    if (known) known.value = value
    else rows.set(key, signal(value))
  }
  if (update.order) {
    order.value = update.order
    const remaining = new Set(update.order)
    for (const key of rows.keys()) if (!remaining.has(key)) rows.delete(key)
  }
  if (update.reply) {
    awaited.get(update.reply.id)?.(update.reply)
    awaited.delete(update.reply.id)
  }
}

// held has the updates of a new connection until it has read the site, or is null. Until then the previous rows and their buttons stay.
let held: Update[] | null = null

function receive(event: MessageEvent) {
  const update: Update = JSON.parse(event.data)
  uptime = update.uptime ?? uptime
  refusal.value = update.refusal ?? ''
  if (held && update.reply) return apply(update)
  if (held && !update.frame?.ready) {
    unavailable.value = update.frame?.outage?.message ?? unavailable.value
    if (update.beat === undefined) held.push(update)
    return
  }
  batch(() => {
    connected.value = true
    lastMessageAt.value = now.value = Date.now()
    for (const next of [...(held ?? []), update]) apply(next)
    held = null
  })
}

// disconnect gives up the present connection, and connects again after a delay.
let disconnect = (_delay: number) => {}

export async function connect() {
  const admitted = shared ? await admit() : 'yes'
  if (admitted === 'no') frame.value = null
  if (admitted !== 'yes') return void setTimeout(connect, 2000)

  const opening = new WebSocket(`${location.origin.replace('http', 'ws')}/live`)
  const begin = () => {
    held = shared && frame.value?.ready ? [] : null
    uptime = 0
    socket = opening
    socket.onmessage = receive
    send({ show: place })
    if (visibleUnits.length) send({ visibleUnits })
  }
  opening.onopen = shared ? begin : () => opening.send(JSON.stringify(login()))
  opening.onmessage = event => {
    loggedIn(JSON.parse(event.data))
    refused.value = false
    begin()
  }
  opening.onclose = event => {
    refused.value = event.code === policyViolation
    connected.value = false
    disconnect(1000)
  }
  // Seconds are counted, because a busy or sleeping page has not waited for the console.
  let idleFor = 0
  opening.addEventListener('message', () => (idleFor = 0))
  const limit = () => (opening.readyState === WebSocket.CONNECTING ? admissionTimeout : deadTimeout)
  opening.addEventListener('open', () => (idleFor = 0))
  const watchdog = setInterval(() => (idleFor += 1000) > limit() && shared && disconnect(0), 1000)
  disconnect = delay => {
    disconnect = () => {}
    clearInterval(watchdog)
    opening.onclose = null
    opening.close()
    for (const [id, resolve] of awaited) resolve({ id, outcome: 'unknown', error: 'The connection was lost.' })
    awaited.clear()
    setTimeout(connect, delay)
  }
}

// The console learns of a login from the cookie of a new connection.
onLogin(() => disconnect(0))

let touchedAt = 0
for (const type of ['pointerdown', 'keydown', 'wheel'])
  addEventListener(type, () => {
    if (!frame.value?.account?.person || Date.now() - touchedAt < touchEvery) return
    touchedAt = Date.now()
    send({ touched: true })
  })

setInterval(() => {
  now.value = Date.now()
}, 1000)

export const logOut = () => send({ logOut: true })

// show asks for a view.
export function show(next: Place) {
  place = { ...next, cluster, zone: Intl.DateTimeFormat().resolvedOptions().timeZone, number: (place.number ?? 0) + 1 }
  visibleUnits = []
  shown.value = null
  send({ show: place })
}

// watch names the Units whose values the page shows.
export function watch(keys: string[]) {
  if (keys.join() === visibleUnits.join()) return
  visibleUnits = keys
  send({ visibleUnits })
}

// silence stops the sound until the next new alarm. It also works without a connection.
export function silence() {
  if (frame.value) frame.value = { ...frame.value, sound: 0 }
  send({ silence: true })
}

// showOlder adds older records to the journal.
export const showOlder = () => send({ older: true })

export type Order = Omit<Action, 'id' | 'uptime'>

// request sends an action and returns its reply. The actions of the user go through life.ts.
export function request(action: Order): Promise<Reply> {
  const id = ++lastActionID
  if (socket?.readyState !== WebSocket.OPEN) return Promise.resolve({ id, outcome: 'not sent', error: 'There was no connection.' })
  send({ do: { id, uptime, ...action } })
  return new Promise(resolve => awaited.set(id, resolve))
}

// read returns the result of an action that changes nothing.
export async function read<T>(action: Order): Promise<T> {
  const { outcome, error, result } = await request(action)
  if (outcome !== 'done') throw new Error(error)
  return result as T
}
