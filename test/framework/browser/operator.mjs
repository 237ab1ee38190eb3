// An operator sees a fault, holds, restarts, and writes a setpoint, with a Unit "mixing" that needs the device "pump".
import assert from 'node:assert/strict'
import { accessible, complete, picture, run, step } from './page.mjs'

await run(async page => {
  const unit = page.locator('.unit', { hasText: 'mixing' })
  const button = name => page.getByRole('button', { name, exact: true })

  // START shows first what it does.
  await unit.getByRole('link', { name: 'START mixing' }).click()
  await page.getByText('Check the equipment first.', { exact: true }).waitFor()
  await page.getByLabel('Reason').fill('batch 4711')
  await button('START').click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()

  // A setpoint out of range is refused, and one in range reaches the device.
  await page.getByRole('button', { name: 'Write mixing/speed' }).click()
  const value = page.getByLabel('New value of mixing/speed')
  await value.fill('5000')
  await value.press('Enter')
  await page.getByRole('alert').filter({ hasText: '1500' }).waitFor()
  await picture(page, 'setpoint-refused')
  await value.fill('1200')
  await value.press('Enter')
  await page.locator('.tag', { hasText: 'mixing/speed' }).getByText('1200').waitFor()
  await step('written')

  // The alarm and the trend of a tag come from its runtime.
  await page.locator('.panel.urgent2', { hasText: 'mixing/speed is above 1000.' }).getByText('Reduce the speed.').waitFor()
  await page.getByRole('button', { name: /^Trend of mixing\/speed, .*: .* to 1200, now 1200/ }).waitFor()
  await picture(page, 'alarm-of-tag')

  // HOLD is one click.
  await page.getByRole('link', { name: 'Plant' }).click()
  await unit.locator('.value', { hasText: 'speed' }).getByText('high').waitFor()
  assert.equal(await unit.locator('.value').count(), 1)
  await page.getByRole('button', { name: 'HOLD mixing' }).click()
  await unit.getByText('Held', { exact: true }).waitFor()
  await step('held')
  await unit.getByRole('link', { name: 'RESTART mixing' }).click()
  await button('RESTART').click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()
  await page.getByRole('link', { name: 'Plant' }).click()
  await unit.getByText('Running').waitFor()

  // The page shows a fault. BenchmarkLongControlRoom measures how soon.
  await step('fault')
  await unit.getByText('device failed').waitFor()
  await unit.getByText('Held', { exact: true }).waitFor()
  await picture(page, 'plant-fault')
  await accessible(page, 'the plant with a fault')
  await unit.getByText('Make the equipment safe locally').waitFor()
  await complete(page, 'the plant')
  await unit.getByRole('link', { name: 'mixing', exact: true }).click()
  await page.locator('.panel.urgent1').getByText('Make the equipment safe locally').waitFor()
  await complete(page, 'the Unit')
  await page.getByRole('link', { name: 'Plant' }).click()
  await unit.getByRole('button', { name: 'HOLD mixing' }).waitFor()

  // RESTART names the problems, and works when they are solved. The tile of an unsafe Unit does not offer it.
  await page.evaluate(() => {
    location.hash = location.hash.replace('/plant', '/unit/mixing?do=RESTART')
  })
  await page.getByText('RESTART is refused until these problems are solved').waitFor()
  assert.equal(await button('RESTART').count(), 0)
  await picture(page, 'restart-refused')
  await complete(page, 'the review of RESTART')
  await step('repair')
  await page.getByText('Check the equipment first.', { exact: true }).waitFor({ timeout: 60_000 })
  await button('RESTART').click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()

  // The channels of a device, with values, and as tags for Git.
  await page.getByRole('link', { name: 'pump' }).last().click()
  await page.getByLabel('Read values').check()
  await page.locator('.channel', { hasText: 'temperature' }).getByText('215').waitFor()
  await page.getByRole('button', { name: 'Make a tag' }).click()
  await page.getByLabel('Unit of the tags').fill('mixing')
  await page.getByText('kind: ControlModule').waitFor()
  await picture(page, 'channels')
  await accessible(page, 'the channels of a device')
  await page.locator('.facts').getByRole('link', { name: 'mixing', exact: true }).click()
  const current = page.locator('.tag', { hasText: 'mixing/temperature' }).locator('.value:not(.hatched)')
  await current.waitFor()

  // A lost connection is shown within seconds, and old values are not shown as current.
  await step('disconnect')
  await page.getByText('No connection for').waitFor({ timeout: 20_000 })
  await page.locator('.tag .hatched').first().waitFor()
  await picture(page, 'disconnected')
  await step('connect')
  await page.getByText('No connection for').waitFor({ state: 'detached' })
  await current.waitFor()
})
