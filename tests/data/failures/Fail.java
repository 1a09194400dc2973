// Fails in the way that its argument names. See record.py.
import java.io.FileOutputStream;
import java.io.IOException;

public class Fail {
    static void save() throws IOException {
        try (FileOutputStream file = new FileOutputStream("/dev/full")) {
            file.write(1);
        }
    }

    public static void main(String[] arguments) throws IOException {
        switch (arguments[0]) {
            case "runtime-null" -> System.getProperty("absent").length();
            case "runtime-index" -> arguments[5].length();
            case "reported-write" -> save();
            case "reported-cause" -> {
                try {
                    save();
                } catch (IOException error) {
                    throw new IllegalStateException("cannot save", error);
                }
            }
            case "unfamiliar-exception" -> throw new IllegalStateException("two leaders in term 7");
        }
    }
}
