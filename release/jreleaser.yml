# How JReleaser signs the jars in target/packages/maven, and uploads them to Maven Central. The
# version, the group id and the secrets come from variables: see .github/workflows/release.yml.
project:
  name: milena-kafka
  description: A Kafka cluster for each test
  copyright: The Milena authors

signing:
  pgp:
    active: ALWAYS
    armored: true

deploy:
  maven:
    mavenCentral:
      central:
        active: ALWAYS
        url: https://central.sonatype.com/api/v1/publisher
        stagingRepositories: [target/packages/maven]
