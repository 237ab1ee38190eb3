import type { BootMedium, MachineReview, ReviewedSetting } from './model'

// Review shows the server's review of a machine. It shortens and folds nothing.
export function Review({ of }: { of: MachineReview }) {
  const { uuid, serial, macAddresses = [] } = of.identity ?? {}
  return (
    <section class="machine-review" aria-label="Review">
      <h3>The machine gets</h3>
      <dl class="facts">
        <dt>Identity</dt>
        <dd>{[uuid, serial, ...macAddresses].filter(Boolean).join(', ')}</dd>
        <dt>Sent to</dt>
        <dd>{of.endpoint || 'unknown'}</dd>
        <dt>Install disk</dt>
        <dd>{erasedDisk(of)}</dd>
        <dt>Booted</dt>
        <dd>{of.bootMedium ? describeMedium(of.bootMedium) : 'unknown'}</dd>
        <dt>Installer</dt>
        <dd>{of.installer || 'unknown'}</dd>
        <dt>Kubernetes</dt>
        <dd>{of.kubernetesVersion || 'unknown'}</dd>
        <dt>Joins</dt>
        <dd>{of.controlPlaneEndpoint || 'unknown'}</dd>
      </dl>
      <Settings title="Settings" settings={of.settings} />
      {of.patches?.map(({ source, secretRef, settings }) => (
        <Settings
          key={source}
          title={`Patch ${source}${secretRef ? `, from key ${secretRef.key} of Secret ${secretRef.name}` : ''}`}
          settings={settings}
        />
      ))}
      {of.warnings?.map(({ message }) => (
        <p key={message} class="warning">
          Warning: {message}.
        </p>
      ))}
      {of.renewal && <p class="warning">The approval needs a renewal: {of.renewal.message}.</p>}
    </section>
  )
}

function describeMedium({ talosVersion, platform, secureBoot, schematic, imageFactory, extensions }: BootMedium) {
  const facts = [
    `platform ${platform || 'unknown'}`,
    `Secure Boot ${secureBoot === undefined ? 'unknown' : secureBoot ? 'on' : 'off'}`,
    schematic && `schematic ${schematic} of ${imageFactory || 'an unknown factory'}`,
    extensions?.length && `extensions ${extensions.join(', ')}`,
  ]
  return `Talos ${talosVersion || 'unknown'} (${facts.filter(Boolean).join(', ')})`
}

function erasedDisk({ erasesDisk, installDisk }: MachineReview) {
  if (!erasesDisk) return 'Keeps the installed Talos'
  if (!installDisk) return 'The one that spec.install selects is erased'
  const properties = [installDisk.model, installDisk.serial, installDisk.wwid].filter(Boolean)
  return `${installDisk.path} (${properties.join(', ')}) is erased`
}

const Settings = ({ title, settings }: { title: string; settings?: ReviewedSetting[] }) => (
  <>
    <h4>{title}</h4>
    {!settings?.length && <p class="dim">No settings</p>}
    <ul>
      {settings?.map(({ path, value = '', removed, mark }, index) => (
        <li key={index} class={mark ? 'warning' : ''}>
          {mark && <b>{mark} </b>}
          <span class="dim">{path}</span>{' '}
          {removed ? 'is removed' : value.includes('\n') ? <pre>{value}</pre> : <code>{value || '""'}</code>}
        </li>
      ))}
    </ul>
  </>
)
