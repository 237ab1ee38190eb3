// The address of the page: #/SITE/VIEW/ITEM?do=COMMAND or #/SITE/journal?FILTER
import { signal } from '@preact/signals'
import { show } from './connection'
import type { Filter, Page, Place } from './model'

const read = () => {
  const [path, query] = location.hash.slice(2).split('?')
  const [site, view, ...item] = path.split('/').map(decodeURIComponent)
  const given = new URLSearchParams(query)
  const text = (name: string) => given.get(name) || undefined
  const time = (name: string) => Math.trunc(Number(given.get(name))) || undefined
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
  return { site: site ?? '', view: (view || 'plant') as Page, item: item.join('/'), command: text('do') ?? '', filter }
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
