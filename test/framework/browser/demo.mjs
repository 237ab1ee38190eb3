// The plant of make run, as a new user sees it. The pictures overfill and machines are docs/console.png and docs/machines.png.
import assert from 'node:assert/strict'
import { accessible, inSight, picture, run, step } from './page.mjs'

await run(async page => {
  await page.setViewportSize({ width: 1600, height: 1060 })
  const unit = name => page.locator('.unit', { hasText: name })
  await unit('pressing').getByText('Clean the oil cooler').waitFor()
  await unit('packing').getByText('Execute').waitFor()
  await unit('mixing').locator('.value').first().waitFor()
  await picture(page, 'first-sight')
  await step('overfill')
  await unit('mixing').getByText('Held', { exact: true }).waitFor()
  await unit('mixing').getByText('overfill').first().waitFor()
  // The valve closes, and the interlock has kept the tank from running over.
  await page.waitForTimeout(3000)
  assert.match(await unit('mixing').locator('.value b').first().textContent(), /^9\d(\.\d)? l$/)
  await picture(page, 'overfill', { fullPage: true })
  await accessible(page, 'the plant of make run')
  await page.setViewportSize({ width: 1440, height: 700 })
  await page.getByRole('link', { name: 'Machines', exact: true }).click()
  await page.getByRole('link', { name: 'Approve ADV2345002' }).click()
  await page.getByLabel('worker').check()
  await page.getByLabel('/dev/nvme0n1').check()
  await picture(page, 'machines', { fullPage: true })
  await page.setViewportSize({ width: 1600, height: 1060 })
  for (const name of ['mixing', 'packing', 'pressing']) {
    await page.evaluate(name => {
      location.hash = `#/site-a/unit/${name}`
    }, name)
    await page.waitForTimeout(1500)
    await picture(page, `demo-${name}`, { fullPage: true })
  }

  // The operator does only what the page advises, until the batch runs again.
  await page.evaluate(() => {
    location.hash = '#/site-a/unit/mixing'
  })
  const advice = page.locator('.advice')
  const send = async name => {
    await advice.getByRole('link', { name: `${name} mixing` }).click()
    await page.locator('.review').getByRole('button', { name, exact: true }).click()
  }
  await advice.getByText('Send a manual RESTART.').waitFor()
  assert.deepEqual(await page.locator('.commands > span').allTextContents(), ['MANUAL', 'STOP', 'ABORT'])
  await advice.getByText('Last resort').click()
  await accessible(page, 'the advice')
  await picture(page, 'advice-held')
  await send('MANUAL')
  await advice.getByText('Switch on tank/drain until overfill has cleared.').waitFor()
  await page.setViewportSize({ width: 390, height: 664 })
  await page.evaluate(() => scrollTo(0, 0))
  const drain = page.getByRole('group', { name: 'Switch tank/drain' })
  await inSight(page.locator('.control', { has: drain }))
  await drain.getByRole('button', { name: 'On', exact: true }).click()
  await advice.getByText('Finish the manual work.').waitFor()
  await picture(page, 'advice-manual-390')
  await page.setViewportSize({ width: 1600, height: 1060 })
  await advice.getByRole('button', { name: 'HOLD mixing' }).click()
  await send('RESTART')
  await page.locator('.title', { hasText: 'Running' }).waitFor()

  await page.getByRole('link', { name: 'Run report' }).click()
  await page.locator('.incidents').getByText('Held by interlock overfill').waitFor()
  await picture(page, 'report')
})
