// Everything works without a mouse, and the focus can be seen.
import assert from 'node:assert/strict'
import { picture, run, step } from './page.mjs'

await run(async page => {
  await page.locator('.unit', { hasText: 'dosing' }).waitFor()
  const focus = () => page.evaluate(() => document.activeElement.getAttribute('aria-label') || document.activeElement.textContent)
  const reach = async name => {
    for (let tabs = 0; tabs < 80; tabs++) {
      if ((await focus()) === name) {
        const outline = await page.evaluate(() => getComputedStyle(document.activeElement).outlineStyle)
        assert.equal(outline, 'solid', `the focus on ${name} cannot be seen`)
        return
      }
      await page.keyboard.press('Tab')
    }
    assert.fail(`the keyboard does not reach ${name}`)
  }
  await reach('HOLD dosing')
  await page.keyboard.press('Enter')
  await page.locator('.unit', { hasText: 'dosing' }).getByText('Held', { exact: true }).waitFor()

  await reach('START packing')
  await page.keyboard.press('Enter')
  await page.getByRole('heading', { name: 'START packing?' }).waitFor()
  await reach('START')
  await page.keyboard.press('Enter')
  await page.locator('.title', { hasText: 'Running' }).waitFor()

  // A machine is approved with the fingerprint from its own screen, which the page does not show.
  await page.evaluate(() => {
    location.hash = '#/site-a/machines'
  })
  await reach('Approve ADV2345001')
  await page.keyboard.press('Enter')
  await page.getByText('Choose the role.').waitFor()
  assert.ok(!(await page.content()).includes('xA9a1t2d'), 'the page shows the fingerprint')
  await page.getByLabel('worker').press('Space')
  await page.getByLabel('/dev/nvme0n1').press('Space')
  await page.getByRole('button', { name: 'Review', disabled: false }).waitFor()
  await page.getByLabel('control plane').press('Space')
  await page.getByRole('button', { name: 'Review', disabled: true }).waitFor()
  await page.getByText('Everything on /dev/nvme0n1 will be erased.').waitFor()
  await page.getByLabel('Fingerprint').fill('wrong123')
  await page.getByLabel('Host name').fill('control-1')
  await reach('Review')
  await page.keyboard.press('Enter')
  await page.getByText('DO NOT APPROVE').waitFor()
  await picture(page, 'approve-refused')
  await page.getByLabel('Fingerprint').fill('xA9a1t2d')
  await reach('Review')
  await page.keyboard.press('Enter')
  await page.getByText('spec.network.hostname').waitFor()
  await picture(page, 'approve-review')
  await reach('Approve')
  await page.keyboard.press('Enter')
  await page.locator('.steps').waitFor()
  await step('approved')

  // A device that a scan has found gets its IOModule.
  await page.evaluate(() => {
    location.hash = '#/site-a/devices'
  })
  await reach('Show the manifest for 192.0.2.70:502/1')
  await page.keyboard.press('Enter')
  await page.getByText('kind: IOModule').waitFor()
  await picture(page, 'scan')
  await reach('Add 192.0.2.70:502/1')
  await page.keyboard.press('Enter')
  await page.getByText('IOModule created').waitFor()
  await page.locator('.device', { hasText: 'em-100-192-0-2-70' }).waitFor()

  // The cluster is unavailable: the page says so, and marks all values as old.
  await page.evaluate(() => {
    location.hash = '#/site-a/plant'
  })
  await page.locator('.unit .value').first().waitFor()
  await step('cut')
  await page.getByText('No connection for').waitFor()
  assert.equal(await page.locator('.value:not(.hatched)').count(), 0)
  await picture(page, 'disconnected')
  await step('repair')
  await page.getByText('No connection for').waitFor({ state: 'detached' })
  await page.locator('.value:not(.hatched)').first().waitFor()
})
