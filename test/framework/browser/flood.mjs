// 40 alarms on two screens, and one more: what the screens count, and when they sound.
import assert from 'node:assert/strict'
import { check, run, step } from './page.mjs'

await run(async page => {
  await page.getByRole('button', { name: 'Sound is off' }).waitFor()
  const other = await page.context().newPage()
  await other.goto(page.url())
  const both = async look => {
    for (const screen of [page, other]) await look(screen)
  }
  await both(async screen => {
    await screen.evaluate(() => {
      window.sound = { started: 0, stopped: 0 }
      const node = AudioBufferSourceNode.prototype
      const { start, stop } = node
      node.start = function () {
        sound.started++
        start.call(this)
      }
      node.stop = function () {
        sound.stopped++
        stop.call(this)
      }
    })
    await screen.getByRole('link', { name: 'Alarms', exact: true }).click()
    await screen.getByText('There are no alarms in').waitFor()
    await screen.getByText('Sound is on').waitFor()
  })
  // sounded waits until a screen has begun so many sounds, and plays the last one or not.
  const sounded = async (screen, started, plays) => {
    await screen.getByText(plays ? 'Silence' : 'Sound is on').waitFor()
    assert.deepEqual(await screen.evaluate(() => sound), { started, stopped: plays ? started - 1 : started })
  }
  const counts = async (screen, text) => screen.locator('.counts', { hasText: text }).waitFor()
  const pressure = page.locator('.alarm', { hasText: 'mixing/pressure' })

  await step('flood')
  await both(screen => screen.getByText('40 alarms, 40 unacknowledged').waitFor())
  await both(screen => sounded(screen, 1, true))
  const motion = () => page.locator('.counts .blinks').evaluate(sign => getComputedStyle(sign).animationName)
  assert.equal(await motion(), 'blink')
  await page.emulateMedia({ reducedMotion: 'reduce' })
  assert.equal(await motion(), 'none')
  await check(page, 'flood')

  // Silence is for one screen, until the next alarm. That alarm is not part of an acknowledgement that began before it.
  await page.getByRole('button', { name: 'Silence' }).click()
  await sounded(page, 1, false)
  await sounded(other, 1, true)
  await page.getByRole('button', { name: 'Acknowledge all' }).click()
  await step('pressure')
  await pressure.waitFor()
  await both(screen => screen.getByText('41 alarms, 41 unacknowledged').waitFor())
  await both(screen => sounded(screen, 2, true))
  await page.getByRole('form', { name: 'Acknowledge 40 alarms?' }).getByRole('button', { name: 'Acknowledge' }).click()
  await both(screen => screen.getByText('41 alarms, 1 unacknowledged').waitFor())
  await both(screen => counts(screen, /^Alarms:1 High40 Low$/))

  // A shelved alarm makes no sound, and is not counted.
  await pressure.getByRole('button', { name: 'Shelve' }).click()
  await page.getByLabel('Reason').fill('the sensor is broken')
  await page.getByLabel('Reason').press('Enter')
  await both(screen => screen.getByText(/^Shelved until .* by operator: the sensor is broken/).waitFor())
  await both(screen => counts(screen, /^Alarms:40 Low$/))
  await both(screen => sounded(screen, 2, false))
  assert.equal(await page.locator('.blinks').count(), 0)
  await pressure.getByRole('button', { name: 'Unshelve' }).click()
  await both(screen => screen.getByText('41 alarms, 0 unacknowledged').waitFor())

  // Acknowledged alarms end in silence.
  await step('calm')
  await both(screen => screen.getByText('There are no alarms in').waitFor())
  await both(screen => sounded(screen, 2, false))
})
