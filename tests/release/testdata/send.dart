import 'package:skein_client/skein_client.dart';

Future<void> main(List<String> arguments) async {
  final client = SkeinClient(Uri.parse(arguments.first))..connect();
  await client.join('room:1').send('message', {'text': 'Hello'});
  await client.close();
}
