import './main.css'
import './value.css'
import './plant.css'
import './alarms.css'
import './journal.css'
import './unit.css'
import './trend.css'
import './equipment.css'
import { computed, effect, signal } from '@preact/signals'
import { render } from 'preact'
import { Gate, Offer, Visitors } from './account'
import { admission, offeredStation } from './admission'
import { Alarms, Banner, Counts } from './alarms'
import { Question } from './actions'
import { Devices } from './devices'
import { connect, delay, frame, outage, refused, shown } from './connection'
import { Journal } from './journal'
import { Machines } from './machines'
import type { Frame, Page } from './model'
import { Plant } from './plant'
import { follow, route, to } from './route'
import { Sound } from './sound'
import { Unit } from './unit'

const views: Record<Page, () => preact.JSX.Element | null> = {
  plant: Plant,
  unit: Unit,
  devices: Devices,
  machines: Machines,
  alarms: Alarms,
  journal: Journal,
}
// needed are the kinds without which the page is incomplete.
const needed = { units: 'Units', controlmodules: 'tags', iomodules: 'devices' }
const tabs = [
  ['plant', 'Plant'],
  ['devices', 'Devices'],
  ['machines', 'Machines'],
  ['alarms', 'Alarms'],
  ['journal', 'Journal'],
] as const

// The theme follows the computer until the user chooses another one.
const dark = matchMedia('(prefers-color-scheme: dark)')
const prefersDark = signal(dark.matches)
dark.onchange = () => (prefersDark.value = dark.matches)
const chosenTheme = signal(localStorage.getItem('theme') ?? '')
const theme = computed(() => chosenTheme.value || (prefersDark.value ? 'dark' : 'light'))
effect(() => {
  document.documentElement.dataset.theme = theme.value
  localStorage.setItem('theme', chosenTheme.value)
})

function Header({ of }: { of: Frame }) {
  const current = route.value.view === 'unit' ? 'plant' : route.value.view
  const next = theme.value === 'dark' ? 'light' : 'dark'
  return (
    <header class="top">
      <b class="brand">fieldplane</b>
      <nav aria-label="Pages">
        {tabs
          .filter(([view]) => view !== 'machines' || !of.denied?.includes('talosmachines'))
          .map(([view, name]) => (
            <a key={view} href={to(of.site, view)} aria-current={view === current ? 'page' : undefined}>
              {name}
            </a>
          ))}
      </nav>
      <span class="space" />
      <Counts of={of} />
      <Sound />
      {(of.clusters?.length ?? 0) > 1 && (
        <select
          aria-label="Cluster"
          value={of.cluster}
          onChange={event => (location.href = `/?cluster=${encodeURIComponent(event.currentTarget.value)}`)}
        >
          {of.clusters!.map(name => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      )}
      <select aria-label="Site" value={of.site} onChange={event => (location.hash = to(event.currentTarget.value, current))}>
        {[...new Set([...of.sites, of.site])].map(site => (
          <option key={site} value={site}>
            {site}
          </option>
        ))}
      </select>
      <button
        type="button"
        class="plain"
        aria-label={`Use the ${next} theme`}
        title={`Use the ${next} theme`}
        onClick={() => (chosenTheme.value = next)}
      >
        ◐
      </button>
      <span class="dim live" title="Cluster response time, and your user name">
        {outage.value ? 'not connected' : `live · ${(delay.value / 1000).toFixed(1)} s`}
        {!of.account && ` · ${of.user}`}
      </span>
      {of.account && <Visitors of={of.account} />}
    </header>
  )
}

function Console() {
  const now = frame.value
  const lost = outage.value
  if (offeredStation.value) return <Offer />
  if (!now && admission.value?.refusal) return <Gate />
  if (!now) return <p class="empty">{lost && (lost.since || refused.value || admission.value) ? lost.message : 'Connecting.'}</p>
  const View = views[route.value.view] ?? Plant
  const hidden = Object.entries(needed).flatMap(([resource, name]) => (now.denied?.includes(resource) ? [name] : []))
  const ready = shown.value && now.ready
  document.title = `${now.active[0] ? `(${now.active[0]}) ` : ''}${route.value.item || now.site} – fieldplane`
  return (
    <div class={lost ? 'console outdated' : 'console'}>
      <Header of={now} />
      <Banner of={now} />
      <div class="hidden" role="status">
        {now.newest}
      </div>
      {hidden.length > 0 && (
        <p class="note">
          Not shown: {hidden.join(', ')}. You do not have permission to list them in {now.site}.
        </p>
      )}
      <main tabIndex={-1}>{ready ? <View /> : <p class="empty">Reading {now.site}.</p>}</main>
      <Question />
    </div>
  )
}

follow()
void connect()
render(<Console />, document.body)
