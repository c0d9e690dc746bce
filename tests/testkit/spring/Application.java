import java.io.PrintStream;
import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;

/** Prints the property {@code password} for each line of its input. */
@EnableAutoConfiguration
public final class Application {
  public static void main(String[] arguments) {
    // Spring logs to the standard output, from which the test reads the secret.
    PrintStream output = System.out;
    System.setOut(System.err);

    try (var context = SpringApplication.run(Application.class, arguments)) {
      var input = new Scanner(System.in);
      while (input.hasNextLine()) {
        input.nextLine();
        output.println(context.getEnvironment().getProperty("password"));
      }
    }
  }
}
