// What the user has typed stays through links, other forms and other sites, and returns with its form.
import assert from 'node:assert/strict'
import { inSight, pictures, run } from './page.mjs'

await run(async page => {
  const link = name => page.getByRole('link', { name, exact: true }).click()
  const form = page.locator('.question:visible')
  const button = name => page.getByRole('button', { name, exact: true })
  const site = page.getByLabel('Site', { exact: true })

  // A shelved alarm is counted beside an active one.
  await inSight(page.locator('.banner').getByText('1 alarm shelved'))

  await link('Alarms')
  const note = page.getByRole('button', { name: /^Note for / }).first()
  await note.click()
  await link('Devices')
  await form.waitFor({ state: 'detached' })
  await link('Alarms')
  await note.click()
  await form.getByLabel('Note').fill('the valve sticks')
  await page
    .getByRole('button', { name: /^Shelve / })
    .first()
    .click()
  await form.getByText('Then: 1 unfinished form').waitFor()
  await link('Plant')
  await site.selectOption('site-b')
  await form.getByRole('heading', { name: /in site-a\?$/ }).waitFor()
  assert.equal(await form.getByLabel('Note').inputValue(), 'the valve sticks')
  await pictures(page, 'form-in-other-site')
  await button('Cancel').click()

  // Names that differ only at their end can be told apart on a telephone.
  await page.setViewportSize({ width: 375, height: 700 })
  const widths = await site.evaluate(menu => {
    const shown = menu.offsetWidth
    menu.style.cssText = 'flex: none; max-width: none'
    return [shown, menu.offsetWidth]
  })
  assert.equal(widths[0], widths[1])
  await page.setViewportSize({ width: 1280, height: 800 })

  await site.selectOption('site-a')
  await page.setViewportSize({ width: 390, height: 700 })
  await link('Devices')
  await link('burner')
  await inSight(page.getByRole('heading', { name: 'burner' }))
  await page.setViewportSize({ width: 1280, height: 800 })

  await link('Plant')
  await link('START packing')
  await page.getByLabel('Batch id').fill('B-17')
  await link('Plant')
  await link('START packing')
  await page.getByText('typed earlier, and not sent').waitFor()
  assert.equal(await page.getByLabel('Batch id').inputValue(), 'B-17')
  await button('Cancel').click()
  await link('START')
  assert.equal(await page.getByLabel('Batch id').inputValue(), '')

  await link('MANUAL')
  for (const minutes of ['2.9', '2,9', '0', '1e1', '0x10', '']) {
    await page.getByLabel('Manual run duration').fill(minutes)
    await button('MANUAL').click()
    await page.getByRole('alert').getByText('must be a whole number').waitFor()
    await button('Close the message').click()
  }
})
