// A night shift: an alarm comes and goes, a setpoint changes, an interlock holds the Unit, and the operator restarts it.
import { check, run, step } from './page.mjs'

await run(async page => {
  const button = name => page.getByRole('button', { name, exact: true })
  await page.getByRole('link', { name: 'START mixing' }).click()
  await page.getByText('Check the equipment first.', { exact: true }).waitFor()
  await page.getByLabel('Batch id').fill('B-4711')
  await button('START').click()
  await page.locator('.title', { hasText: 'Running' }).getByText('Batch B-4711').waitFor()

  const hot = page.locator('.alarm', { hasText: 'mixing/temperature' })
  await step('hot')
  await hot.getByText('Unacknowledged').waitFor()
  await step('cool')
  await hot.getByText('Returned –').waitFor()

  await page.locator('.tag', { hasText: 'mixing/speed' }).getByText('900').waitFor()
  await button('Write mixing/speed').click()
  await page.getByLabel('New value of mixing/speed').fill('1200')
  await page.getByLabel('Reason').fill('the paste is too thick')
  await check(page, 'night-write')
  await button('Write').click()
  await page.locator('.history', { hasText: 'the paste is too thick' }).waitFor()

  await step('overfill')
  await page.locator('.title', { hasText: 'Held' }).waitFor()
  await page.locator('.alarm', { hasText: 'Mixing is held: overfill' }).waitFor()
  await step('drain')
  await page.getByRole('link', { name: 'RESTART', exact: true }).click()
  await page.getByText('Check the equipment first.', { exact: true }).waitFor()
  await page.getByLabel('Reason').fill('drained by hand')
  await button('RESTART').click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()
})
