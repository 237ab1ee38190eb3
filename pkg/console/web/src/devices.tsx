import { useSignal } from '@preact/signals'
import { Channels } from './channels'
import { frame, head, order, row } from './connection'
import { compare } from './layout'
import { List, narrow } from './list'
import type { DeviceRow, DevicesHead } from './model'
import { ActiveOverrides, OverrideButton } from './overrides'
import { Command, Mark, reveal, Search } from './parts'
import { route, to } from './route'
import { Scans } from './scans'
import { clock, lastKnown, since } from './text'

export function Devices() {
  const { site } = frame.value!
  const search = useSignal('')
  const text = search.value.toLowerCase()
  const keys = order.value.toSorted(compare).filter(key => {
    const { endpoint, description, product, state, protocol, units } = row<DeviceRow>(key)!.value
    return [key, endpoint, description, product, state, protocol, units].join(' ').toLowerCase().includes(text)
  })
  const failed = order.value.filter(key => row<DeviceRow>(key)!.value.mark === 'F').length
  const chosen = row<DeviceRow>(route.value.item)?.value
  const { scans, units, empty } = head.value as DevicesHead
  if (!order.value.length)
    return (
      <>
        <h1 class="hidden">Devices</h1>
        {!scans.length && <p class="empty">{empty}</p>}
        <Scans scans={scans} site={site} />
      </>
    )
  return (
    <div class={chosen || scans.length ? 'columns even' : ''}>
      <section class="panel device-list">
        <div class="line wraps">
          <h1>Devices</h1>
          <b class="space">{failed > 0 && `${failed} of ${order.value.length} failed`}</b>
          <Search of={search} label="Search devices" />
        </div>
        {route.value.item && !chosen && <p class="warning">The device {route.value.item} does not exist, or was deleted.</p>}
        <div class="device-heads">
          <span class="name">Device</span>
          <span class="state">State</span>
          <span class="protocol">Protocol</span>
          <span class="used-by">Unit</span>
          <span class="text">Details</span>
        </div>
        {!keys.length && <p class="empty">No device matches.</p>}
        <List keys={keys} size={() => (narrow.value ? 128 : 58)} label="Devices">
          {key => <Row name={key} site={site} chosen={chosen?.name === key} />}
        </List>
      </section>
      {chosen ? <Details key={chosen.name} device={chosen} site={site} units={units} /> : <Scans scans={scans} site={site} />}
    </div>
  )
}

function Row({ name, site, chosen }: { name: string; site: string; chosen: boolean }) {
  const device = row<DeviceRow>(name)?.value
  if (!device) return null
  return (
    <div class={`device${chosen ? ' chosen' : ''}`}>
      <span class="signs">{device.mark && <Mark of={device.mark} />}</span>
      <a class="name" href={to(site, 'devices', name)} aria-current={chosen}>
        {name}
      </a>
      <span class="state">
        {device.mark ? <b>{lastKnown(device.state)}</b> : lastKnown(device.state)}
        {device.mark && device.since ? <small>for {since(device.since)}</small> : null}
      </span>
      <span class="protocol">{device.protocol}</span>
      <span class="used-by">
        <UnitLinks of={device.units} site={site} most={2} />
      </span>
      <span class="text">
        {device.what?.replace(/^(?=[a-z])/, 'It ') || device.description || device.product}
        <small class="dim">{device.endpoint}</small>
      </span>
    </div>
  )
}

function UnitLinks({ of, site, most = Infinity }: { of?: string[]; site: string; most?: number }) {
  if (!of?.length) return <span class="dim">{(head.value as DevicesHead).unused}</span>
  return (
    <>
      {of.slice(0, most).map((unit, index) => (
        <span key={unit}>
          {index > 0 && ', '}
          <a href={to(site, 'unit', unit)}>{unit}</a>
        </span>
      ))}
      {of.length > most && ` and ${of.length - most} more`}
    </>
  )
}

function Details({ device, site, units }: { device: DeviceRow; site: string; units?: string[] }) {
  return (
    <section class="panel" ref={reveal}>
      <h2>{device.name}</h2>
      {device.description && <p class="dim">{device.description}</p>}
      {device.what && (
        <p>
          <b>{device.name}</b> {device.what} <span class="todo">{device.todo}</span>
        </p>
      )}
      {device.command && <Command text={device.command} />}
      <dl class="facts">
        {device.thumbprint && [<dt>Thumbprint (SHA-256)</dt>, <dd>{device.thumbprint}</dd>]}
        <dt>Address</dt>
        <dd>
          {device.endpoint} ({device.protocol})
        </dd>
        {device.product && (
          <>
            <dt>Device</dt>
            <dd>{device.product}</dd>
          </>
        )}
        <dt>State</dt>
        <dd>
          {lastKnown(device.state)}
          {device.since ? ` since ${clock(device.since)}` : ''}
        </dd>
        <dt>Used by</dt>
        <dd>
          <UnitLinks of={device.units} site={site} />
        </dd>
      </dl>
      <ActiveOverrides of={device} />
      {device.mayBeginOverride && (
        <p>
          <OverrideButton name={device.name} type="OutOfService" step="begin" />
        </p>
      )}
      {device.mayListChannels && <Channels device={device} site={site} units={units} />}
    </section>
  )
}
