import './main.css'
import './value.css'
import './plant.css'
import './alarms.css'
import './journal.css'
import './unit.css'
import './trend.css'
import './equipment.css'
import './outcomes.css'
import { computed, effect, signal } from '@preact/signals'
import { render } from 'preact'
import { Gate, Offer, Visitors } from './account'
import { admission, offeredStation } from './admission'
import { Alarms, Banner, Counts } from './alarms'
import { Hold } from './buttons'
import { connect, delay, frame, head, outage, refusal, refused, shown } from './connection'
import { Contained } from './contained'
import { Devices } from './devices'
import { Question } from './form'
import { Journal } from './journal'
import { Machines } from './machines'
import type { FailedView, Frame, Page } from './model'
import { Outcomes } from './outcomes'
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
        class="plain theme"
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

// View is the page that the address selects.
function View() {
  const failure = (head.value as Partial<FailedView> | null)?.failure
  if (failure) throw new Error(failure)
  const Selected = views[route.value.view]
  return <Selected />
}

function Main({ of }: { of: Frame }) {
  const { view, item } = route.value
  const hold = view === 'unit' && <Hold unit={item} main />
  if (!shown.value || !of.ready) return <p class="empty">Reading {of.site}.</p>
  return (
    <Contained key={shown.value.number} instead={hold}>
      <View />
    </Contained>
  )
}

function Console() {
  const now = frame.value
  const lost = outage.value
  if (offeredStation.value) return <Offer />
  if (!now && admission.value?.refusal) return <Gate />
  if (!now && refusal.value)
    return (
      <p class="empty">
        {refusal.value} <a href="/">Open the default cluster.</a>
      </p>
    )
  if (!now) return <p class="empty">{lost && (lost.since || refused.value || admission.value) ? lost.message : 'Connecting.'}</p>
  const { ignored } = route.value
  const hidden = Object.entries(needed).flatMap(([resource, name]) => (now.denied?.includes(resource) ? [name] : []))
  document.title = `${now.active[0] ? `(${now.active[0]}) ` : ''}${route.value.item || now.site} – fieldplane`
  return (
    <div class={lost ? 'console outdated' : 'console'}>
      <Contained>
        <Header of={now} />
      </Contained>
      <div class="bars">
        <Contained>
          <Banner of={now} />
        </Contained>
        <section class="dock" aria-label="Your actions">
          <Contained>
            <Outcomes />
          </Contained>
          <Question />
        </section>
      </div>
      <div class="hidden" role="status">
        {now.newest}
      </div>
      {hidden.length > 0 && (
        <p class="note">
          Not shown: {hidden.join(', ')}. You do not have permission to list them in {now.site}.
        </p>
      )}
      <main tabIndex={-1}>
        {ignored.length > 0 && (
          <p class="warning" role="status">
            These parts of the address are not valid, and are ignored: {ignored.join(', ')}.
          </p>
        )}
        <Main of={now} />
      </main>
    </div>
  )
}

follow()
void connect()
render(<Console />, document.body)
