<!-- A Spring Boot application. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent</artifactId><version>4.2.1</version>
    <relativePath/>
  </parent>
  <groupId>shop</groupId>
  <artifactId>spring</artifactId>
  <version>1</version>
  <dependencies>
    <!-- The two jars, from files. packages/test puts them into lib/, and sets the two properties. -->
    <dependency>
      <groupId>milena</groupId><artifactId>milena-kafka</artifactId><version>${milena.version}</version>
      <scope>system</scope><systemPath>${maven.multiModuleProjectDirectory}/lib/milena-kafka-${milena.version}.jar</systemPath>
    </dependency>
    <dependency>
      <groupId>milena</groupId><artifactId>milena-kafka-command</artifactId><version>${milena.version}</version>
      <scope>system</scope><systemPath>${maven.multiModuleProjectDirectory}/lib/milena-kafka-${milena.version}-${milena.platform}.jar</systemPath>
    </dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-kafka</artifactId></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-test</artifactId><scope>test</scope></dependency>
  </dependencies>
</project>
