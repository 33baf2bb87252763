import setup from "milena-kafka/global-setup";

export default setup.withOptions({ brokers: 2 });
