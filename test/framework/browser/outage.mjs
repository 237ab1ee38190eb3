// After an outage, causes, next steps and a forgotten bypass are in sight without scrolling, also on a telephone.
import assert from 'node:assert/strict'
import { complete, inSight, picture, run } from './page.mjs'

const screens = [
  { width: 390, height: 664 },
  { width: 1440, height: 900 },
]

await run(async page => {
  const go = path => page.evaluate(path => (location.hash = `#/site-a/${path}`), path)
  const button = name => page.getByRole('button', { name, exact: true })
  const shows = async (name, ...parts) => {
    for (const screen of screens) {
      await page.setViewportSize(screen)
      for (const part of parts) await inSight(part)
      await complete(page, name, [screen.width])
      await picture(page, `outage-${name}-${screen.width}`)
    }
  }
  const warning = page.getByText(/overfill is bypassed.*still true.*95 %/)

  await page.locator('.unit').first().getByText('Device plc-1').waitFor()
  // Returned alarms are counted in words. An empty square would look like a checkbox.
  await shows('plant', page.getByText('100 failed devices'), page.locator('.count.High').getByText('returned'))
  assert.equal(await page.locator('.count.High .sign').count(), 0)
  assert.equal(await page.title(), 'site-a – fieldplane')
  await button('Restart 100 Units').click()
  await shows('recovery', warning, button('Restart anyway'))

  await page.getByRole('link', { name: '100 failed devices' }).click()
  const first = page.locator('.device').first()
  await shows(
    'devices',
    page.getByText('100 of 200 failed'),
    page.getByText('Protocol'),
    first.getByText('modbus'),
    first.getByText('line-1'),
  )

  await go('unit/line-1')
  await shows('unit', page.locator('.advice .main', { hasText: 'RESTART' }), page.locator('.now').getByText('plc-1 is Fault'))

  await go('unit/line-99?do=RESTART')
  await shows('bypass', warning)
  assert.equal(await button('RESTART').count(), 0)
  await button('RESTART anyway').click()
  await page.locator('.title', { hasText: 'Running' }).waitFor()
})
