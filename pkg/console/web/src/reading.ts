import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { read } from './connection'
import type { Action } from './model'

// useRead repeats a reading action, so that its result follows the API. After a failure it has no result. Without an action, it reads
// nothing. If version changes, it drops the result and reads again.
export function useRead<T>(action: Omit<Action, 'id'> | false, every: number, version?: unknown) {
  const key = JSON.stringify([action, version])
  const last = useSignal<{ key: string; result?: T; problem?: string } | null>(null)
  useEffect(() => {
    if (!action) return
    let ended = false
    const repeat = async () => {
      const next = await read<T>(action).then(
        result => ({ key, result }),
        (error: Error) => ({ key, problem: error.message }),
      )
      if (ended) return
      last.value = next
      timer = window.setTimeout(repeat, every)
    }
    let timer = window.setTimeout(repeat, 200) // The user may still type.
    return () => {
      ended = true
      last.value = null
      clearTimeout(timer)
    }
  }, [key])
  return last.value?.key === key ? last.value : { result: undefined, problem: undefined }
}
