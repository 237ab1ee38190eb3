// The connection to the console dies with a reply, and with a request. The page finds the outcome of START, and sends HOLD again.
import assert from 'node:assert/strict'
import { inSight, pictures, run, step } from './page.mjs'

await run(async page => {
  let drops = ''
  let dropped
  let cut
  await page.routeWebSocket(/live$/, socket => {
    const server = socket.connectToServer()
    let commandID
    socket.onMessage(message => {
      const action = JSON.parse(message).do
      if (action?.command) commandID = action.id
      return action?.command && drops === 'request' ? dropped() : server.send(message)
    })
    server.onMessage(message =>
      drops === 'reply' && commandID && JSON.parse(message).reply?.id === commandID ? dropped() : socket.send(message),
    )
    cut = () => ((drops = ''), socket.close())
  })
  const lose = kind => new Promise(done => ((drops = kind), (dropped = done)))
  const outcome = text => page.locator('.outcome', { hasText: text })
  await page.reload()

  await page.getByRole('link', { name: 'START packing' }).click()
  await page.getByLabel('Batch id').fill('B-17')
  await Promise.all([lose('reply'), page.getByRole('button', { name: 'START', exact: true }).click()])
  await page.keyboard.press('Escape')
  await inSight(outcome('START packing (batch B-17): sent.'))
  await pictures(page, 'start-sent')
  await cut()
  await outcome('START packing (batch B-17): unknown.').waitFor()
  await outcome('START packing (batch B-17): done.').waitFor()

  await page.getByRole('link', { name: 'Plant' }).click()
  await Promise.all([lose('request'), page.getByRole('button', { name: 'HOLD dosing' }).click()])
  await cut()
  await outcome('HOLD dosing: unknown.').getByText('stop the equipment locally').waitFor()
  await page.locator('.unit', { hasText: 'dosing' }).getByText('Held', { exact: true }).waitFor()
  await page.getByText('stop the equipment locally').waitFor({ state: 'detached' })

  // The HOLD of an outcome reaches the site of its action. This RESTART is lost, and is never sent again.
  await page.evaluate(() => (location.hash = '#/site-a/unit/filling?do=RESTART'))
  await Promise.all([lose('request'), page.getByRole('button', { name: 'RESTART', exact: true }).click()])
  await cut()
  await outcome('RESTART filling: unknown.').waitFor()
  // Another attempt does not hide the first.
  await Promise.all([
    lose('request'),
    page
      .locator('.console:not(.outdated)')
      .waitFor()
      .then(() => page.getByRole('button', { name: 'RESTART', exact: true }).click()),
  ])
  await cut()
  await outcome('RESTART filling: unknown.').nth(1).getByRole('button', { name: 'Close' }).click()
  await page.getByLabel('Site', { exact: true }).selectOption('site-b')
  await outcome('RESTART filling in site-a: unknown.').getByRole('button', { name: 'HOLD' }).click()
  await outcome('HOLD filling in site-a: done.').waitFor()
  assert.equal(await page.getByText('stop the equipment locally').count(), 0)
  await step('commands')
})
