<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="conformance storage mystore" tests="5" failures="1" skipped="3" time="2.002">
  <testsuite name="S" tests="2" failures="1" skipped="0" time="0.002">
    <properties><property name="seed" value="18446744073709551615"/></properties>
    <testcase classname="S" name="S01 a missing key is none, and no error" time="0.002"/>
    <testcase classname="S" name="S02 deleting is fine" time="0.000"><failure message="got &quot;&lt;a&gt;&quot; &amp; b�">got &quot;&lt;a&gt;&quot; &amp; b�
line 2</failure></testcase>
  </testsuite>
  <testsuite name="L" tests="2" failures="0" skipped="2" time="2.000">
    <properties><property name="seed" value="18446744073709551615"/></properties>
    <testcase classname="L" name="L01 children" time="0.000"><skipped message="nothing claimed"/></testcase>
    <testcase classname="L" name="L07 large folders" time="2.000"><skipped message="too slow (excused: a slow disk)"/></testcase>
  </testsuite>
  <testsuite name="untested" tests="1" failures="0" skipped="1">
    <testcase classname="untested" name="storage: Lists the children. (L01)"><skipped message="nothing claimed"/></testcase>
  </testsuite>
</testsuites>
