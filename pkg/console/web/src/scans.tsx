import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { Act } from './buttons'
import { outcomeOf } from './life'
import { Manifest, useManifest } from './manifest'
import type { FoundDevice, ScanRow } from './model'
import { to } from './route'
import { clock } from './text'

// Scans lists what kubectl fieldplane device scan has found. The newest scan is open.
export function Scans({ scans, site }: { scans: ScanRow[]; site: string }) {
  if (!scans.length) return null
  return (
    <section class="panel">
      <h2>Scans</h2>
      {scans.map((scan, index) => (
        <details key={scan.name} open={index === 0}>
          <summary>
            <b>{scan.name}</b> {scan.phase}, {clock(scan.began)}
          </summary>
          <p class="dim">{scan.what}</p>
          {scan.devices && (
            <ul class="found">
              {scan.devices.map(device => (
                <Device key={device.name} scan={scan} device={device} site={site} />
              ))}
            </ul>
          )}
        </details>
      ))}
    </section>
  )
}

function Device({ scan, device, site }: { scan: ScanRow; device: FoundDevice; site: string }) {
  const open = useSignal(false)
  const created = useSignal(false)
  // The scan names the new IOModule a moment later, and from then on shows whether it exists.
  useEffect(() => void (created.value = false), [device.module])
  const found = { scan: scan.name, device: device.name }
  const shown = open.value && !device.module && !created.value
  const manifest = useManifest(shown && { deviceManifest: found })
  return (
    <li>
      <span class="name">
        {device.name}
        <small class="dim">
          {[device.protocol, device.product, device.profile ? `profile ${device.profile}` : 'no profile'].filter(part => part).join(' · ')}
        </small>
      </span>
      {device.module ? (
        <a href={to(site, 'devices', device.module)}>Open {device.module}</a>
      ) : created.value ? (
        <span class="dim">IOModule created</span>
      ) : (
        <span class="line">
          <button
            type="button"
            aria-label={`${shown ? 'Close' : 'Show'} the manifest for ${device.name}`}
            onClick={() => (open.value = !shown)}
          >
            {shown ? 'Close the manifest' : 'Manifest'}
          </button>
          {scan.mayAdd && (
            <Act
              label={`Add ${device.name}`}
              title={`Add ${device.name}`}
              action={{ add: found }}
              sent={life => life.replied.then(() => (created.value = outcomeOf(life) === 'done'))}
            >
              Add
            </Act>
          )}
        </span>
      )}
      {shown && <Manifest of={manifest} label={`Manifest for ${device.name}`} />}
    </li>
  )
}
