import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { act, frame, head, order, row } from './connection'
import { compare } from './layout'
import { List, narrow } from './list'
import type { DeviceRow, IOModuleChannels, ModuleChannel, ScanRow } from './model'
import { ActiveOverrides, OverrideButton } from './overrides'
import { Act, Cause, Choice, Mark, reveal, Search } from './parts'
import { Value } from './value'
import { route, to } from './route'
import { Scans } from './scans'
import { clock, counted, since } from './text'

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
  const scans = (head.value as ScanRow[] | null) ?? []
  if (!order.value.length)
    return (
      <>
        <h1 class="hidden">Devices</h1>
        {!scans.length && <p class="empty">This site has no IOModule.</p>}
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
        <div class="device-heads">
          <span class="name">Device</span>
          <span class="state">State</span>
          <span class="protocol">Protocol</span>
          <span class="used-by">Unit</span>
          <span class="text">Details</span>
        </div>
        <List keys={keys} size={() => (narrow.value ? 128 : 58)} label="Devices">
          {key => <Row name={key} site={site} chosen={chosen?.name === key} />}
        </List>
      </section>
      {chosen ? <Details key={chosen.name} device={chosen} site={site} /> : <Scans scans={scans} site={site} />}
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
        {device.mark ? <b>{device.state}</b> : device.state}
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
  if (!of?.length) return <span class="dim">no Unit</span>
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

function Details({ device, site }: { device: DeviceRow; site: string }) {
  return (
    <section class="panel" ref={reveal}>
      <h2>{device.name}</h2>
      {device.description && <p class="dim">{device.description}</p>}
      {device.what && (
        <p>
          <b>{device.name}</b> {device.what} <span class="todo">{device.todo}</span>
        </p>
      )}
      <dl class="facts">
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
          {device.state}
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
      {device.mayListChannels && <Channels device={device} />}
    </section>
  )
}

// valuesEvery is the time between two reads of values. Each read loads the device, so the page reads only on request.
const valuesEvery = 2000

function Channels({ device }: { device: DeviceRow }) {
  const channels = useSignal<ModuleChannel[] | null>(null)
  const values = useSignal<Map<string, ModuleChannel> | null>(null)
  const reads = useSignal(false)
  const problem = useSignal('')
  const search = useSignal('')
  const manifest = useSignal('')
  const online = device.state === 'Online'
  const module = device.name
  useEffect(() => {
    if (!online) return
    let timer = 0,
      ended = false
    // The probe may not know the channels yet, for example when the device has just come back.
    const read = () =>
      act<Partial<IOModuleChannels>>({ channels: { module } }).then(
        list => {
          if (!ended) {
            channels.value = list.items ?? []
            problem.value = ''
          }
        },
        error => {
          if (!ended) {
            problem.value = (error as Error).message
            timer = window.setTimeout(read, valuesEvery)
          }
        },
      )
    read()
    return () => {
      ended = true
      clearTimeout(timer)
    }
  }, [online])
  useEffect(() => {
    values.value = null
    if (!online || !reads.value) return
    let timer = 0,
      ended = false
    const read = async () => {
      try {
        const list = await act<Partial<IOModuleChannels>>({
          channels: { module, filter: search.value && `*${search.value}*`, values: true },
        })
        if (!ended) values.value = new Map(list.items?.map(channel => [channel.name, channel]))
      } catch {
        if (!ended) values.value = null
      }
      if (!ended) timer = window.setTimeout(read, valuesEvery)
    }
    timer = window.setTimeout(read, 300) // The user may still type.
    return () => {
      ended = true
      clearTimeout(timer)
    }
  }, [online, reads.value, search.value])
  if (!online && !channels.value) return <p class="dim">The channels are shown when the device is Online.</p>
  if (problem.value) return <p class="warning">{problem.value}</p>
  if (!channels.value) return <p class="dim">Loading channels.</p>
  const found = new Map(channels.value.filter(channel => channel.name.includes(search.value)).map(channel => [channel.name, channel]))
  const show = () => act<string>({ manifest: { module, channels: [...found.keys()] } }).then(text => (manifest.value = text))
  return (
    <>
      <div class="line">
        <h3>{counted(channels.value.length, 'channel')}</h3>
        <span class="space" />
        <Search of={search} label="Search channels" hint="Filter by name" />
      </div>
      {found.size > 0 && (
        <div class="buttons">
          <Choice checked={reads.value} choose={checked => (reads.value = checked)}>
            Read values
          </Choice>
          {manifest.value ? (
            <button type="button" onClick={() => (manifest.value = '')}>
              Close the manifest
            </button>
          ) : (
            <Act run={show}>{found.size === 1 ? 'Make a tag' : `Make ${found.size} tags`}</Act>
          )}
        </div>
      )}
      {manifest.value && (
        <>
          <p class="dim">Set the Unit in unitRef. Then apply the manifest, or add it to Git.</p>
          <pre tabIndex={0} aria-label="Manifest">
            {manifest.value}
          </pre>
        </>
      )}
      <List keys={[...found.keys()]} size={() => 40} label="Channels">
        {key => <ChannelRow channel={found.get(key)!} read={values.value?.get(key)} />}
      </List>
    </>
  )
}

function ChannelRow({ channel, read }: { channel: ModuleChannel; read?: ModuleChannel }) {
  const { problem, status, message } = read ?? channel
  return (
    <div class="channel">
      <span class="name">
        {channel.name}
        <small class="dim">{[channel.address, channel.description].filter(part => part).join(' · ')}</small>
      </span>
      {read ? (
        <Value
          tag={{
            name: channel.name,
            value: read.value ?? '',
            text: read.text,
            type: channel.dataType,
            unit: channel.engineeringUnit,
            quality: read.quality === 'Good' ? undefined : read.quality,
          }}
          old={false}
        />
      ) : (
        <span>{[channel.dataType || channel.deviceType, channel.engineeringUnit].filter(part => part).join(', ')}</span>
      )}
      <span class="dim">{channel.access === 'Read' ? 'read-only' : ''}</span>
      {problem && <Cause what={problem} details={[status, message]} />}
    </div>
  )
}
