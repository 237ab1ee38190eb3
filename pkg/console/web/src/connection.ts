// The connection to the console. It keeps what the console sent, and knows whether that is current.
import { batch, computed, signal, type Signal } from '@preact/signals'
import { admit, onLogin, shared, unavailable } from './admission'
import { loggedIn, login } from './login'
import type { Action, Frame, Place, Request, Update } from './model'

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
const pendingActions = new Map<number, { resolve: (result: unknown) => void; reject: (error: Error) => void }>()

// HarmlessRefusal is the refusal of HOLD, STOP or ABORT by a Unit that needs no stop.
class HarmlessRefusal extends Error {}

// OutageError is the failure of an action during an outage. afterwards replaces its message when the outage ends.
export class OutageError extends Error {
  afterwards: string
  constructor(message: string, afterwards = '') {
    super(message)
    this.afterwards = afterwards
  }
}
const wasUnknown = 'The result was unknown. Check the state before you try again.'

function send(message: Request) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message))
}

function apply(update: Update) {
  if (update.beat !== undefined) delay.value = update.beat
  if (update.frame) frame.value = update.frame
  if (update.place) {
    // The rows stay until the new order comes, with the same message: components may follow their signals.
    head.value = null
    shown.value = update.place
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
    const { id, error, harmless, outage, unknown, result } = update.reply
    const action = pendingActions.get(id)
    pendingActions.delete(id)
    if (outage) action?.reject(new OutageError(error!, unknown ? wasUnknown : ''))
    else if (error) action?.reject(harmless ? new HarmlessRefusal(error) : new Error(error))
    else action?.resolve(result)
  }
}

// held has the updates of a new connection until it has read the site, or is null. Until then the previous rows and their buttons stay.
let held: Update[] | null = null

function receive(event: MessageEvent) {
  const update: Update = JSON.parse(event.data)
  uptime = update.uptime ?? uptime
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
  const watchdog = setInterval(() => (idleFor += 1000) > deadTimeout && shared && disconnect(0), 1000)
  disconnect = delay => {
    disconnect = () => {}
    clearInterval(watchdog)
    opening.onclose = null
    opening.close()
    for (const action of pendingActions.values())
      action.reject(new OutageError('The connection was lost. The result is unknown. Check the state before you try again.', wasUnknown))
    pendingActions.clear()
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
  place = { ...next, cluster, zone: Intl.DateTimeFormat().resolvedOptions().timeZone }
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

// act sends an action and returns its result.
export function act<T = void>(action: Omit<Action, 'id'>): Promise<T> {
  const id = ++lastActionID
  return new Promise<T>((resolve, reject) => {
    if (socket?.readyState !== WebSocket.OPEN) return reject(new OutageError('There is no connection. Nothing was sent.'))
    pendingActions.set(id, { resolve: resolve as (result: unknown) => void, reject })
    send({ do: { id, uptime, ...action } })
  })
}

// confirmationTimeout is the time after which the page reports HOLD, STOP or ABORT as not confirmed. The console keeps trying.
const confirmationTimeout = 5000
const stopLocally = 'The safe state is not confirmed: stop the equipment locally.'

// sendCommand sends a command to a Unit. A failure of HOLD, STOP or ABORT advises a local stop, unless it is known to be harmless.
export function sendCommand(command: NonNullable<Action['command']>): Promise<void> {
  const sent = act({ command })
  if (!['HOLD', 'STOP', 'ABORT'].includes(command.name)) return sent
  const timeout = new Promise<void>((_, reject) =>
    setTimeout(reject, confirmationTimeout, new Error(`${command.name} is not confirmed yet.`)),
  )
  return Promise.race([sent, timeout]).catch((error: Error) => {
    if (error instanceof HarmlessRefusal) throw error
    const afterwards = `${command.name} was not confirmed. If the equipment still runs, send it again, or stop the equipment locally.`
    throw new OutageError(`${error.message} ${stopLocally}`, afterwards)
  })
}
