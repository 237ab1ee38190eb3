// A server on another port gets nothing from the operator's browser, and the console still works in all tabs.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { run } from './page.mjs'

const link = new URL(process.env.LINK)
const received = []
const other = createServer((request, response) => {
  received.push(request.headers)
  response.setHeader('Content-Type', 'text/html')
  response.end('<!doctype html><title>other</title>')
})
  .listen(0, '127.0.0.1')
  .unref()
await once(other, 'listening')
const otherAddress = `http://127.0.0.1:${other.address().port}/`

const showsPlant = page => page.locator('.unit', { hasText: 'mixing' }).waitFor()

await run(async page => {
  assert.equal(new URL(page.url()).search, '', 'the token stays in the address bar')
  await page.reload()
  await showsPlant(page)
  const tab = await page.context().newPage()
  for (const address of [link.origin, link.href]) {
    await tab.goto(address)
    await showsPlant(tab)
  }

  await tab.evaluate(address => {
    location.href = address
  }, otherAddress)
  await tab.waitForURL(otherAddress)
  assert.ok(received.length > 0)
  // The other page asks for its own icon, with itself as the referrer.
  assert.deepEqual(
    received.filter(headers => headers.cookie || (headers.referer ?? otherAddress) !== otherAddress || headers.authorization),
    [],
  )
  assert.deepEqual(await page.context().cookies(), [])
  assert.deepEqual(await tab.evaluate(() => [localStorage.length, sessionStorage.length, window.name]), [0, 0, ''])
  const connects = await tab.evaluate(
    host =>
      new Promise(resolve => {
        const socket = new WebSocket(`ws://${host}/live`)
        socket.onopen = () => resolve(true)
        socket.onclose = () => resolve(false)
      }),
    link.host,
  )
  assert.equal(connects, false, 'the other page connects to the console')

  // This page has its own storage, like the browser of another user.
  const stranger = await page.context().browser().newPage()
  await stranger.goto(link.href)
  await stranger.getByText('The link works only once').waitFor()
  assert.equal(await stranger.locator('main').count(), 0)
})
