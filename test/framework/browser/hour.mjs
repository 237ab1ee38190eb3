// The page gets the messages of an hour, while the user looks around. Its memory is printed after each quarter.
import { run, step } from './page.mjs'

// The plugin sends at most 5 updates a second.
const updates = 5 * 3600

await run(async page => {
  let received = 0
  page.on('websocket', socket =>
    socket.on('framereceived', () => {
      received++
    }),
  )
  await page.reload()
  const open = async path => {
    await page.evaluate(path => {
      location.hash = `#/site-a/${path}`
      scrollTo(0, 0)
    }, path)
    await page.locator('main .panel, main .unit').first().waitFor()
  }
  const inspector = await page.context().newCDPSession(page)
  const measure = async () => {
    await open('plant')
    // Messages on their way are no growth, so the smallest of several sizes counts.
    let smallest = Infinity
    for (let i = 0; i < 10; i++) {
      await inspector.send('HeapProfiler.collectGarbage')
      smallest = Math.min(smallest, (await inspector.send('Runtime.getHeapUsage')).usedSize)
      await page.waitForTimeout(100)
    }
    const { nodes, jsEventListeners } = await inspector.send('Memory.getDOMCounters')
    console.log(`page ${smallest} bytes, ${nodes} nodes, ${jsEventListeners} listeners, ${received} messages`)
    await step('heap')
  }
  const places = ['unit/line-0007', 'devices', 'devices/line-0400', 'alarms', 'unit/line-0900', 'plant']
  for (let quarter = 1; quarter <= 4; quarter++) {
    for (let visit = 0; received < (quarter * updates) / 4; visit++) {
      await open(places[visit % places.length])
      for (let i = 0; i < 20; i++) {
        await page.evaluate(() => scrollBy(0, 900))
        await page.waitForTimeout(50)
      }
    }
    await measure()
  }
})
