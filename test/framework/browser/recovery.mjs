// Units restart one after the other. HOLD works meanwhile, Cancel starts no further Unit, and a Unit that a user holds is skipped.
import assert from 'node:assert/strict'
import { check, run, step } from './page.mjs'

await run(async page => {
  const [connection] = await Promise.all([page.waitForEvent('websocket'), page.reload()])
  const button = name => page.getByRole('button', { name, exact: true })
  const state = (name, word) => page.locator('.unit', { hasText: name }).locator('.state').getByText(word, { exact: true }).waitFor()

  await button('Restart 4 Units').click()
  // A second Enter must not start the plant.
  await page.locator('.recovery:focus').waitFor()
  await check(page, 'recovery')
  await button('Restart').click()
  await state('line-1', 'Restarting')
  await button('HOLD boiler').click()
  await state('boiler', 'Held')
  await button('Cancel').click()
  const reply = connection.waitForEvent('framereceived', { predicate: frame => frame.payload.includes('"reply"') })
  await step('line-1-runs')
  await reply

  await button('Restart 3 Units').click()
  await step('hold-line-2')
  await button('Restart 2 Units').waitFor()
  await button('Restart').click()
  for (const name of ['line-3', 'line-4']) {
    await state(name, 'Restarting')
    await step(`${name}-runs`)
  }
  await page.getByRole('alert').getByText('1 of 3 Units').waitFor()
  await page.locator('.recovery li', { hasText: 'line-2' }).getByText('RESTART: refused.').waitFor()
  await page.locator('.outcome', { hasText: 'RESTART line-2' }).getByText('RESTART was not sent').waitFor()
  assert.equal(await button('Restart').count(), 0)
  await check(page, 'recovery-result')
})
