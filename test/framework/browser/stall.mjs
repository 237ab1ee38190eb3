// The connection stalls during a manual run. Taps arrive in their order, and a late one starts nothing. The browser's clock is wrong.
import { inSight, picture, run, step } from './page.mjs'

await run(async page => {
  // stalled has the messages of both directions that wait, or is null.
  let stalled = null
  const forward = to => message => (stalled ? stalled.push(() => to.send(message)) : to.send(message))
  await page.routeWebSocket(/live$/, socket => {
    const server = socket.connectToServer()
    socket.onMessage(forward(server))
    server.onMessage(forward(socket))
  })
  const resume = async () => {
    for (const send of stalled) send()
    stalled = null
    await page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' })
  }
  const tag = name => page.locator('.tag', { hasText: `oven/${name}` })
  const tap = (name, side) => tag(name).getByRole('button', { name: side, exact: true }).dispatchEvent('click')
  await page.clock.setSystemTime(Date.now() - 600_000)
  await page.reload()
  await page.locator('a[href$="/unit/oven"]').first().click()
  await tag('heater').getByRole('button', { name: 'On' }).waitFor()

  // The second Off counts, although its button still waits for the first. The double click on On counts once.
  stalled = []
  await tag('heater')
    .locator('.switch button')
    .evaluateAll(([off, on]) => [off, on, on, off].forEach(side => side.click()))
  await tag('heater').getByRole('button', { name: 'On' }).and(page.locator('[aria-busy=true]')).waitFor()
  await resume()
  await step('all-in-order')

  stalled = []
  await page.getByText('No connection').first().waitFor()
  await tap('drain', 'On')
  await tap('heater', 'Off')
  // The page has already missed 3 s of heartbeats.
  await page.waitForTimeout(2500)
  await resume()
  const expired = page.getByRole('alert').filter({ hasText: 'Write On to oven/drain of oven: expired.' })
  await inSight(expired)
  await step('only-off')
  await picture(page, 'expired')

  await tap('drain', 'On')
  await expired.waitFor({ state: 'detached' })
  await page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' })
  await step('drain-opens')

  // A late HOLD still arrives.
  stalled = []
  await tap('heater', 'On')
  await page.getByRole('button', { name: 'HOLD', exact: true }).click()
  await page.getByText('The safe state is not confirmed').waitFor()
  await resume()
  await step('held')
})
