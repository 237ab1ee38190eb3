// The pages show steps, interlocks, overrides, Setpoints and the safe state. A Unit that starts or is complete looks normal.
import assert from 'node:assert/strict'
import { accessible, complete, picture, run } from './page.mjs'

await run(async page => {
  const go = path =>
    page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)
  const check = async name => {
    for (const width of [390, 1280]) {
      await complete(page, name, [width])
      await accessible(page, name)
      await picture(page, `sequences-${name}-${width}`, { fullPage: true })
    }
  }
  const unit = name => page.locator('.unit', { has: page.getByRole('link', { name, exact: true }) })

  // Only large tiles show steps.
  await page.setViewportSize({ width: 1280, height: 1200 })
  await unit('starts').getByText('Step 2 of 3: wait until starts/flow is above 5').waitFor()
  await unit('starts').getByText('3 l/min').waitFor()
  await unit('serviced').getByText('bypass', { exact: true }).waitFor()
  for (const name of ['starts', 'done']) assert.equal(await unit(name).locator('.sign, .mark, .flag').count(), 0, name)
  await check('plant')
  await page.setViewportSize({ width: 1280, height: 800 })
  await check('plant-on-laptop')

  await go('unit/starts')
  await page.locator('[aria-current=step]', { hasText: 'wait until starts/flow' }).getByText('3 l/min').waitFor()
  await page.getByText('Ends when starts/level is above 80').waitFor()
  assert.equal(await page.getByRole('button', { name: /^Write/ }).count(), 0)
  await check('starting')

  await go('unit/full?do=RESTART')
  await page.locator('.review', { hasText: 'interlock overfill: full/level was 93 %' }).waitFor()
  assert.equal(await page.getByText('Ignore these problems').count(), 0)
  await page.locator('.conditions li', { hasText: 'tripped' }).getByText('93 %').waitFor()
  await page.locator('.key.tripped', { hasText: 'overfill' }).locator('.gauge .interlock[data-value="90"]').waitFor()
  await check('held')
  assert.equal(await page.getByRole('button', { name: /^Write/ }).count(), 1)
  await page.getByRole('button', { name: 'Write full/batch-size' }).click()
  await page.getByLabel('New value of full/batch-size').waitFor()
  await check('write')
  await page.keyboard.press('Escape')

  // A manual run shows what is commanded, what the device reports, and what the interlock forbids.
  await go('unit/drains')
  const tag = name => page.locator('.tag', { hasText: name })
  await page.getByText(/Manual run: \d+ min left\./).waitFor()
  await tag('valves/inlet').getByText('locked by overfill').waitFor()
  assert.equal(await tag('valves/inlet').getByRole('button', { disabled: true }).textContent(), 'On')
  assert.ok(await page.getByRole('button', { name: 'Set drains/pump' }).isEnabled(), 'a safe value is always allowed')
  await page.getByLabel('New value of drains/pump').fill('30')
  await page.getByRole('button', { name: 'Set drains/pump', disabled: true }).waitFor()
  await tag('valves/drain').getByText('differs from the command').waitFor()
  await check('manual')
  await tag('valves/drain').getByRole('button', { name: 'On', exact: true, pressed: true }).click()
  await tag('valves/drain').locator('.value', { hasText: 'On' }).waitFor()
  assert.equal(await tag('valves/drain').getByText('differs').count(), 0)
  await page.getByLabel('New value of drains/batch-size').fill('450')
  await page.keyboard.press('Enter')
  await tag('drains/batch-size').getByText('450 l').waitFor()
  await page.getByLabel('New value of drains/batch-size').fill('2687.736324101625')
  await page.keyboard.press('Enter')
  await tag('drains/batch-size').getByText('2687.736 l').waitFor()

  // On a telephone, the level and HOLD stay in view.
  await page.setViewportSize({ width: 390, height: 664 })
  await page.evaluate(() => scrollTo(0, 600))
  for (const part of [page.locator('.watched').getByText('93 %'), page.locator('.commands .HOLD')]) {
    const { y } = await part.boundingBox()
    assert.ok(y > 0 && y < 200, `${part} is at ${y}`)
  }
  await page.setViewportSize({ width: 1280, height: 800 })

  await go('unit/serviced')
  await page.locator('.override', { hasText: 'Set by ada: the level sensor is replaced' }).waitFor()
  await check('bypass')
  const button = name => page.getByRole('button', { name, exact: true })
  await button('Unlock: serviced').click()
  await button('Unlock').click()
  await page.getByText('Give a reason.').waitFor()
  await page.getByLabel('Reason').fill('a higher limit')
  await page.getByLabel('Editor').fill('bob')
  await accessible(page, 'the form of an unlock')
  await button('Unlock').click()
  await page.locator('.override', { hasText: 'Unit is unlocked for bob' }).waitFor()
  await button('Bypass: dry-run').click()
  await page.getByLabel('Reason').fill('the meter is removed')
  await button('Bypass').click()
  await page.locator('.conditions li', { hasText: 'dry-run' }).getByText('bypassed').waitFor()
  await button('End bypass: overfill').click()
  await button('End bypass').click()
  await page.locator('.override', { hasText: 'overfill' }).waitFor({ state: 'detached' })
  await check('overrides')
  await go('plant')
  await unit('serviced').getByText('unlocked').waitFor()

  await go('unit/stuck')
  await page.locator('[aria-current=step]', { hasText: 'failed' }).waitFor()
  await check('failed')

  await go('unit/done?do=RESET')
  await page.locator('.review', { hasText: 'RESET executes these steps' }).getByText('write 60 to done/pump').waitFor()
  await page.getByText('Check the equipment first.', { exact: true }).waitFor()
  await check('reset')

  await go('unit/leaking')
  await page.locator('.panel.urgent1', { hasText: 'NOT SAFE: leaking/flow is not below 1.' }).waitFor()
  await page.locator('.conditions li', { hasText: 'Safe when leaking/flow is below 1' }).getByText('3 l/min').waitFor()
  await check('not-safe')

  await go('unit/leaking?do=RESET')
  await page.locator('.review', { hasText: 'supervision of the safe state, but leaking/flow is not below 1.' }).waitFor()
  await page.getByText('Ignore these problems').click()
  await page.getByLabel('Why is that safe?').fill('the pump is locked out')
  await page.getByRole('button', { name: 'RESET anyway' }).waitFor()
  await check('reset-not-safe')
})
