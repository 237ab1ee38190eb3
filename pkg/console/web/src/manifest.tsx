// A manifest for Git. Its text and the sentences about it are one result, which follows the cluster.
import { away } from './connection'
import type { Action, Manifest as Result } from './model'
import { Copy } from './parts'
import { useRead } from './reading'

// useManifest reads a manifest again and again, and at once if version changes. During an outage it has none, because its checks are old.
export function useManifest(action: Pick<Action, 'manifest' | 'deviceManifest'> | false, version?: unknown) {
  const state = useRead<Result>(!away.value && action, 2000, version)
  if (!action || state.result || state.problem) return { ...state, waits: '' }
  return { ...state, waits: away.value ? 'The manifest is shown when the connection is back.' : 'Checking the cluster…' }
}

export function Manifest({ of: { result, problem, waits }, label }: { of: ReturnType<typeof useManifest>; label: string }) {
  return (
    <div class="manifest">
      <div role="status">
        {problem && <p class="warning">{problem}</p>}
        {waits && <p class="dim">{waits}</p>}
        {result?.notes.map(note => (
          <p key={note}>{note}</p>
        ))}
      </div>
      {result && (
        <>
          <pre tabIndex={0} aria-label={label}>
            {result.text}
          </pre>
          <Copy text={result.text} />
        </>
      )}
    </div>
  )
}
