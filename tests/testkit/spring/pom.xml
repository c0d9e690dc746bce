<?xml version="1.0" encoding="UTF-8"?>
<!-- The libraries of the manual's Spring application. `tests/run spring_program` downloads them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>3.5.16</version>
    <relativePath/>
  </parent>

  <groupId>strongroom</groupId>
  <artifactId>spring-application</artifactId>
  <version>0</version>

  <dependencies>
    <dependency>
      <groupId>org.springframework.cloud</groupId>
      <artifactId>spring-cloud-starter-vault-config</artifactId>
      <version>4.3.0</version>
    </dependency>
  </dependencies>
</project>
