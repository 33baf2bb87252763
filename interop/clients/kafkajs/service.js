// A service on kafkajs for `milena check`. interop/check.py describes its arguments and its ledger.
const { Kafka } = require('kafkajs')

// The values are JSON, and `kafka.` starts the options of the client.
function settings(client) {
  const own = process.argv.slice(2).filter(argument => argument.startsWith(`${client}.`))
  return Object.fromEntries(own.map(argument => argument.slice(client.length + 1).split('=')).map(([name, value]) => [name, JSON.parse(value)]))
}

const note = (...words) => console.log([Date.now(), ...words].join(' '))

async function writeInvoice(producer, partition, { key, value, offset }) {
  note('read', key, partition, offset)
  try {
    const [placed] = await producer.send({ topic: 'invoices', messages: [{ key, value }], ...settings('send') })
    note('acked', key, placed.partition, placed.baseOffset)
  } catch (error) {
    note('failed', key, error.message)
    throw error
  }
}

async function main() {
  note('started')
  const kafka = new Kafka({ clientId: 'billing', brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(','), ...settings('kafka') })
  const producer = kafka.producer(settings('producer'))
  const consumer = kafka.consumer({ groupId: 'billing', ...settings('consumer') })
  process.once('SIGTERM', async () => {
    await consumer.disconnect()
    await producer.disconnect()
    note('closed')
    process.exit(0)
  })
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', ...settings('subscribe') })
  await consumer.run({ eachMessage: ({ partition, message }) => writeInvoice(producer, partition, message) })
}

main()
