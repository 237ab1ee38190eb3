// The address of the page: #/SITE/VIEW/ITEM?do=COMMAND or #/SITE/journal?FILTER
import { signal } from '@preact/signals'
import { show } from './connection'
import type { Filter, Page, Place } from './model'

const pages: Page[] = ['plant', 'unit', 'devices', 'machines', 'alarms', 'journal']
// maxText is the length of the longest name or filter, and maxTime the last millisecond of the year 9998.
const maxText = 512
const maxTime = Date.UTC(9999, 0) - 1

function decode(part: string) {
  try {
    return decodeURIComponent(part)
  } catch {
    return undefined
  }
}

// read returns the valid parts of the address. ignored names the others.
function read() {
  const ignored: string[] = []
  const check = (name: string, text: string | null | undefined, isValid: (text: string) => boolean = () => true) => {
    if (text === null || text === '') return undefined
    if (text !== undefined && text.length <= maxText && isValid(text)) return text
    ignored.push(name)
  }
  const [path, ...query] = location.hash.replace(/^#\/?/, '').split('?')
  const [first = '', second = '', ...rest] = path.split('/')
  const given = new URLSearchParams(query.join('?'))
  const text = (name: string) => check(name, given.get(name))
  const time = (name: string) => Number(check(name, given.get(name), text => /^\d+$/.test(text) && Number(text) <= maxTime)) || undefined
  const site = check('site', decode(first), text => /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/.test(text)) ?? ''
  const page = (check('page', decode(second), text => pages.includes(text as Page)) ?? 'plant') as Page
  const item = check('name', decode(rest.join('/')), text => page !== 'unit' || /^[a-z0-9][-.a-z0-9]*$/.test(text)) ?? ''
  const filter: Filter = {
    unit: text('unit'),
    type: text('type'),
    run: text('run'),
    user: text('user'),
    batch: text('batch'),
    steps: given.has('steps') || undefined,
    since: time('since'),
    before: time('before'),
  }
  // The same Unit of the default site is other equipment.
  const view = page === 'unit' && (!item || ignored.includes('site')) ? 'plant' : page
  return { site, view, item: view === page ? item : '', command: text('do') ?? '', filter, ignored }
}

export const route = signal(read())

export const to = (site: string, view: string, item = '', command = '') =>
  `#/${[site, view, item]
    .filter(part => part)
    .map(encodeURIComponent)
    .join('/')}${command ? `?do=${encodeURIComponent(command)}` : ''}`

// toJournal returns the address of the records that a filter selects.
export function toJournal(site: string, filter: Filter) {
  const given = Object.entries(filter).flatMap(([name, value]) => (value ? [[name, String(value)]] : []))
  return `${to(site, 'journal')}?${new URLSearchParams(given)}`
}

// addressOf returns the address for the links of the plugin, such as "unit/mixing".
export const addressOf = (site: string, target: string) => {
  const [view, ...item] = target.split('/')
  return to(site, view, item.join('/'))
}

// closeReview takes the command out of the address, so that neither a later state nor Back opens its review again. It does nothing if
// the user has opened another page than this one.
export function closeReview(opened: string) {
  if (location.hash !== opened) return
  history.replaceState(null, '', opened.split('?')[0])
  route.value = read()
}

export function follow() {
  const place = ({ site, view, item, filter }: ReturnType<typeof read>): Place => ({
    site,
    view,
    item: view === 'unit' ? item : undefined,
    filter: view === 'journal' ? filter : undefined,
  })
  addEventListener('hashchange', () => {
    const before = JSON.stringify(place(route.value))
    route.value = read()
    const next = place(route.value)
    if (JSON.stringify(next) !== before) {
      show(next)
      scrollTo(0, 0)
      document.querySelector<HTMLElement>('main')?.focus({ preventScroll: true })
    }
  })
  show(place(route.value))
}
