import java.io.FileInputStream;
import java.security.cert.*;
import java.util.*;

// Validates each file as a path with its root last, and prints what Java says.
public class Verify {
    public static void main(String[] files) throws Exception {
        CertificateFactory factory = CertificateFactory.getInstance("X.509");
        for (String file : files) {
            try (FileInputStream in = new FileInputStream(file)) {
                List<Certificate> path = new ArrayList<>(factory.generateCertificates(in));
                PKIXParameters trust = new PKIXParameters(Set.of(new TrustAnchor((X509Certificate) path.remove(path.size() - 1), null)));
                trust.setRevocationEnabled(false);
                CertPathValidator.getInstance("PKIX").validate(factory.generateCertPath(path), trust);
                System.out.println(file + ": OK");
            } catch (Exception e) {
                System.out.println(file + ": " + e);
            }
        }
    }
}
