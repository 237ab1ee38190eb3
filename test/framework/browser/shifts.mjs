// Two shifts at one station, and a tablet. The link is that of the station.
import assert from 'node:assert/strict'
import { accessible, check, picture, run, step } from './page.mjs'

const address = new URL(process.env.LINK).origin
const button = (page, name) => page.getByRole('button', { name, exact: true })
const shows = (page, state) => page.locator('.unit', { hasText: 'mixing' }).getByText(state, { exact: true }).waitFor()
const actsAs = (page, name) => page.locator('.account').getByText(name, { exact: true }).waitFor()

async function enterName(page, name) {
  await page.getByLabel('Name').fill(name)
  await page.getByLabel('Name').press('Enter', { noWaitAfter: true })
}

// logIn logs in at a station. The plant stays on the screen, and the window closes itself.
async function logIn(page, name) {
  const [window] = await Promise.all([page.context().waitForEvent('page'), button(page, 'Log in').click()])
  await Promise.all([window.waitForEvent('close'), enterName(window, name)])
  await actsAs(page, `oidc:${name}`)
}

async function restart(page) {
  await page.getByRole('link', { name: 'RESTART mixing' }).click()
  await page.getByText('Check the equipment first.', { exact: true }).waitFor()
  await button(page, 'RESTART').click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()
  await page.getByRole('link', { name: 'Plant' }).click()
}

async function hold(page) {
  await button(page, 'HOLD mixing').click()
  await shows(page, 'Held')
}

await run(async (page, problems) => {
  await page.getByText(/^Make this browser the station site-\d+\/line-1\?$/).waitFor()
  await check(page, 'offer')
  await button(page, 'Enrol this screen').click()
  await actsAs(page, 'Station line-1')
  assert.equal(new URL(page.url()).hash, '', 'the token stays in the address bar')
  assert.equal(await page.evaluate(() => document.cookie + (localStorage.getItem('secret') ?? '')), '')
  await hold(page)
  await page.locator('.unit', { hasText: 'Station line-1 held it' }).waitFor()
  assert.equal(await page.getByRole('link', { name: 'RESTART mixing' }).count(), 0)
  await check(page, 'station')

  // Log out ends the session of the first shift at the provider, which would otherwise refuse the second one.
  await logIn(page, 'alice')
  await restart(page)
  await hold(page)
  await check(page, 'person-at-station')
  await button(page, 'Log out').click()
  await actsAs(page, 'Station line-1')
  // The station can close a login that is not finished.
  await page.evaluate(() => {
    const open = window.open
    window.open = (...args) => (window.login = open(...args))
  })
  const [abandoned] = await Promise.all([page.context().waitForEvent('page'), button(page, 'Log in').click()])
  await abandoned.getByLabel('Name').waitFor()
  await Promise.all([abandoned.waitForEvent('close'), page.evaluate(() => login.close())])
  await logIn(page, 'bob')
  await restart(page)

  const browser = page.context().browser()
  const tablet = await browser.newPage({ viewport: { width: 390, height: 800 }, hasTouch: true })
  tablet.setDefaultTimeout(60_000)
  await tablet.goto(address)
  await tablet.getByText('Log in to see the plant.').waitFor()
  await picture(tablet, 'gate')
  await accessible(tablet, 'the page before a login')
  await button(tablet, 'Log in').click()
  await enterName(tablet, 'carol')
  await hold(tablet)
  await button(tablet, 'Log out').click()
  await tablet.getByText('Log in to see the plant.').waitFor()
  assert.equal(await tablet.getByText('mixing').count(), 0)
  await tablet.close()
  await restart(page)
  assert.deepEqual(problems, [])

  // The node of the replica loses power. The station returns alone, and the login is lost.
  await step('freeze')
  await actsAs(page, 'Station line-1')
  await page.getByText('No connection for').waitFor({ state: 'detached' })
  // That replica has not revoked its token, so the provider still shows the previous user.
  const [stale] = await Promise.all([page.context().waitForEvent('page'), button(page, 'Log in').click()])
  await stale.getByText('Please re-authenticate to continue: bob').waitFor()
  await stale.getByRole('link', { name: 'Restart login' }).click()
  await Promise.all([stale.waitForEvent('close'), enterName(stale, 'alice')])
  await actsAs(page, 'oidc:alice')
  await button(page, 'Log out').click()
  await actsAs(page, 'Station line-1')

  // A restarted browser has only the cookies that have an end.
  const cookies = (await page.context().cookies()).filter(cookie => cookie.expires > 0)
  const restarted = await browser.newPage({ storageState: { cookies, origins: [] } })
  restarted.setDefaultTimeout(60_000)
  // Its network is not ready yet.
  await restarted.route('**/main.js', route => route.abort(), { times: 1 })
  await restarted.goto(address)
  await hold(restarted)
  await restarted.close()

  await step('revoke')
  await page.getByText('The cluster does not accept this station').waitFor()
  assert.equal(await page.getByText('mixing').count(), 0)
  // The browser has logged the lost connections.
  problems.length = 0
})
