// The response to a command comes after the user has opened another page, and does not bring the user back.
import assert from 'node:assert/strict'
import { run, step } from './page.mjs'

await run(async page => {
  const [connection] = await Promise.all([page.waitForEvent('websocket'), page.reload()])
  await page.getByRole('link', { name: 'START packing' }).click()
  await page.getByRole('button', { name: 'START', exact: true }).click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()
  await page.getByRole('link', { name: 'Alarms', exact: true }).click()
  await page.getByRole('heading', { name: 'Alarms' }).waitFor()
  const reply = connection.waitForEvent('framereceived', { predicate: frame => frame.payload.includes('"reply"') })
  await step('answer')
  await reply
  // The page handles the response before the next two frames.
  await page.evaluate(() => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done))))
  assert.match(page.url(), /alarms$/)
})
