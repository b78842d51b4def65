# org/igniterealtime/smack/inttest/SmackIntegrationTestFramework.java
# The tests share accounts, and run in the order of a hash table, which differs between runs. Sort them by name.
s/classes = new HashSet<>(builtInTestCount)/classes = new TreeSet<>(java.util.Comparator.comparing(Class::getName))/
/testClassMethods = testClass.getMethods()/ a Arrays.sort(testClassMethods, java.util.Comparator.comparing(Method::getName));
