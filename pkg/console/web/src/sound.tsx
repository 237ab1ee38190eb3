// The sound of alarms. It is a loop in the audio thread, because browsers slow down the timers of a tab in the background.
import { computed, effect, signal } from '@preact/signals'
import { frame, silence } from './connection'

// The more urgent an alarm is, the higher, the more and the more frequent are its beeps.
const patterns = [
  { hertz: 880, beeps: 3, seconds: 2 },
  { hertz: 660, beeps: 2, seconds: 4 },
  { hertz: 440, beeps: 1, seconds: 10 },
]
const beepSeconds = 0.18

const audio = new AudioContext()
// allowed is false while the browser keeps the sound off. It does that until the user clicks or presses a key.
const allowed = signal(audio.state === 'running')
audio.onstatechange = () => {
  allowed.value = audio.state === 'running'
}
for (const gesture of ['click', 'keydown']) addEventListener(gesture, () => void audio.resume())

function loopOf(priority: number) {
  const { hertz, beeps, seconds } = patterns[priority - 1]
  const buffer = audio.createBuffer(1, seconds * audio.sampleRate, audio.sampleRate)
  const samples = buffer.getChannelData(0)
  for (let index = 0; index < beeps * beepSeconds * audio.sampleRate; index++) {
    const time = index / audio.sampleRate
    const loudness = 0.5 * Math.sin((Math.PI * time) / beepSeconds) ** 2
    samples[index] = loudness * Math.sin(2 * Math.PI * hertz * time)
  }
  return new AudioBufferSourceNode(audio, { buffer, loop: true })
}

const sounding = computed(() => (allowed.value ? (frame.value?.sound ?? 0) : 0))

effect(() => {
  if (!sounding.value) return
  const loop = loopOf(sounding.value)
  loop.connect(audio.destination)
  loop.start()
  return () => {
    loop.stop()
    loop.disconnect()
  }
})

// Sound shows whether the page can sound, and silences it.
export function Sound() {
  if (!allowed.value)
    return (
      <button type="button" class="sound" title="The browser plays no sound before a click. Click to turn it on.">
        Sound is off
      </button>
    )
  if (!sounding.value) return <span class="sound dim">Sound is on</span>
  return (
    <button type="button" class="sound main" title="Stop the sound until the next new alarm" onClick={silence}>
      Silence
    </button>
  )
}
